//! Locates Chromium and its WebDriver server.

use std::env;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

/// A required program: the variable that overrides its path, its usual names, and the package that provides it.
struct Tool {
    variable: &'static str,
    names: &'static [&'static str],
    package: &'static str,
}

const BROWSER: Tool = Tool {
    variable: "TIDINGS_CHROMIUM",
    names: &["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"],
    package: "chromium",
};
const DRIVER: Tool = Tool { variable: "TIDINGS_CHROMEDRIVER", names: &["chromedriver"], package: "chromium-driver" };

/// The paths of Chromium and its driver.
#[derive(Clone, Debug)]
pub struct Chromium {
    /// The browser.
    pub browser: PathBuf,
    /// Its WebDriver server.
    pub driver: PathBuf,
}

impl Chromium {
    /// Locates both programs, or fails with a list of those missing and how to install them.
    pub fn find() -> Result<Chromium> {
        Chromium::find_with(|variable| env::var_os(variable).map(PathBuf::from), on_path)
    }

    fn find_with(
        named: impl Fn(&str) -> Option<PathBuf>,
        on_path: impl Fn(&str) -> Option<PathBuf>,
    ) -> Result<Chromium> {
        let find = |tool: &Tool| match named(tool.variable) {
            Some(path) if path.is_file() => Ok(path),
            Some(path) => Err(format!("{} is {}, where there is no file", tool.variable, path.display())),
            None => tool.names.iter().find_map(|name| on_path(name)).ok_or_else(|| {
                let Tool { variable, names, package } = tool;
                let names = names.join(" nor ");
                format!(
                    "neither {names} on the path: `apt-get install {package}` brings it; or name one with {variable}"
                )
            }),
        };
        match (find(&BROWSER), find(&DRIVER)) {
            (Ok(browser), Ok(driver)) => Ok(Chromium { browser, driver }),
            (browser, driver) => {
                let missing: Vec<String> = [browser.err(), driver.err()].into_iter().flatten().collect();
                bail!("this machine cannot open the page yet:\n  {}\nNo scenario was played.", missing.join("\n  "))
            }
        }
    }
}

fn on_path(program: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).map(|directory| directory.join(program)).find(|file| Path::is_file(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_requirements_are_all_named_with_remedies() {
        let error = Chromium::find_with(|_| None, |_| None).unwrap_err().to_string();
        for word in ["apt-get install chromium`", "apt-get install chromium-driver`", "TIDINGS_CHROMIUM", "No scenario"]
        {
            assert!(error.contains(word), "{word}: {error}");
        }
        let wrong = |variable: &str| (variable == "TIDINGS_CHROMEDRIVER").then(|| "/nowhere/driver".into());
        let error = Chromium::find_with(wrong, |name| Some(name.into())).unwrap_err().to_string();
        assert!(error.contains("TIDINGS_CHROMEDRIVER is /nowhere/driver") && !error.contains("apt-get"), "{error}");
    }

    #[test]
    fn first_installed_browser_name_is_chosen() {
        let has = |name: &str| ["google-chrome", "chromedriver"].contains(&name).then(|| name.into());
        let found = Chromium::find_with(|_| None, has).unwrap();
        assert_eq!((found.browser, found.driver), ("google-chrome".into(), "chromedriver".into()));
    }
}

//! The manual's recipes for DNS, with the shipped files: resolvers and HAProxy, for a small service and a large one.

pub(crate) mod cost;
mod crowd;
mod haproxy;
mod resolvers;
mod site;

use std::path::Path;

use anyhow::Result;
use clap::Args;

use self::site::{BACKENDS, Site};

#[derive(Debug, Args)]
pub(crate) struct DnsArgs {
    /// The sizes of the service. Three instances are agents, and the others library nodes in this process.
    #[arg(long, value_delimiter = ',', default_value = "3,200", value_parser = clap::value_parser!(u16).range(3..=256))]
    instances: Vec<u16>,
}

pub(crate) fn check(args: &DnsArgs, program: &Path, folder: &Path) -> Result<()> {
    let site = &mut Site::start(program, folder)?;

    let mut sizes = args.instances.clone();
    sizes.sort_unstable();
    for size in sizes {
        site.grow_crowd(usize::from(size) - BACKENDS.len())?;
        haproxy::wait_until_all_serve(site)?;

        resolvers::check(site)?;
        haproxy::check(site)?;
    }
    Ok(())
}

use std::cell::{Cell, RefCell};
use std::path::Path;

use tempfile::TempDir;

use super::*;

const NAME: &str = "test.sqlite";

/// A database of words, and the words that it should have.
struct Words {
    folder: TempDir,
    file: FileWriter,
    memory: Vec<&'static str>,
}

impl Words {
    fn new() -> Words {
        let folder = tempfile::tempdir().unwrap();
        let lock = Arc::new(Lock::new(&folder.path().join("data")).unwrap());
        let file = FileWriter::new(&lock, NAME, "CREATE TABLE IF NOT EXISTS words (word TEXT)").unwrap();
        let mut words = Words { folder, file, memory: Vec::new() };
        words.add("first");
        words.add("second");
        words
    }

    fn path(&self) -> PathBuf {
        self.file.path.clone()
    }

    /// Returns what the commit had to store.
    fn add(&mut self, word: &'static str) -> Extent {
        self.add_while(word, || {})
    }

    fn add_while(&mut self, word: &'static str, disturb: impl FnOnce()) -> Extent {
        self.memory.push(word);
        let (last, disturb) = (Cell::new(Extent::Changes), RefCell::new(Some(disturb)));
        let write = |file: &Connection, extent| {
            last.set(extent);
            let words = if extent == Extent::Changes { &[word] } else { &self.memory[..] };
            file.execute("DELETE FROM words WHERE ?1", [extent == Extent::Everything])?;
            words.iter().try_for_each(|word| file.execute("INSERT INTO words VALUES (?1)", [word]).map(drop))?;
            disturb.take().into_iter().for_each(|disturb| disturb());
            Ok(())
        };
        self.file.commit(write).unwrap();
        last.get()
    }
}

fn words_in(path: &Path) -> Vec<String> {
    let file = Connection::open(path).unwrap();
    let mut select = file.prepare("SELECT word FROM words").unwrap();
    select.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

#[test]
fn file_that_is_only_read_gets_only_the_changes() {
    let mut words = Words::new();
    fs::copy(words.path(), words.folder.path().join("backup")).unwrap();
    assert_eq!(words_in(&words.path()), ["first", "second"]);

    assert!(words.file.is_current());
    assert_eq!((words.add("third"), words.file.take_displaced()), (Extent::Changes, vec![]));
}

#[test]
fn commit_after_an_error_stores_everything_in_the_same_file() {
    let mut words = Words::new();
    // The commit is on the disk, and fails all the same.
    let half = |file: &Connection, _| {
        file.execute_batch("DELETE FROM words; COMMIT; BEGIN; PRAGMA query_only = ON; DELETE FROM words")
    };
    words.file.commit(half).unwrap_err();
    assert!(words_in(&words.path()).is_empty() && !words.file.is_current());

    assert_eq!((words.add("third"), words.file.take_displaced()), (Extent::Everything, vec![]));
    assert_eq!(words_in(&words.path()), words.memory);
}

#[test]
fn file_or_directory_that_is_removed_is_created_again() {
    let removals: [fn(&Path) -> io::Result<()>; 2] =
        [|path| fs::remove_file(path), |path| fs::remove_dir_all(path.parent().unwrap())];
    for (remove, is_during_commit) in removals.into_iter().flat_map(|remove| [(remove, false), (remove, true)]) {
        let mut words = Words::new();
        let path = words.path();
        if is_during_commit {
            words.add_while("third", || remove(&path).unwrap());
        } else {
            remove(&path).unwrap();
            assert!(!words.file.is_current());
            words.add("third");
        }
        assert_eq!(words_in(&path), words.memory);
        assert!(super::super::lock::is_in_use(path.parent().unwrap()));
    }
}

#[test]
fn file_that_somebody_puts_there_is_moved_aside_unchanged() {
    let moved: fn(&Path, &Path) = |from, to| fs::rename(from, to).unwrap();
    let copied: fn(&Path, &Path) = |from, to| _ = fs::copy(from, to).unwrap();
    for (replace, is_during_commit) in [(moved, false), (moved, true), (copied, false)] {
        let mut words = Words::new();
        let (path, backup) = (words.path(), words.folder.path().join("backup"));
        fs::copy(&path, &backup).unwrap();
        words.add("third");
        // Some file systems count time in ticks.
        thread::sleep(Duration::from_millis(20));

        if is_during_commit {
            words.add_while("fourth", || replace(&backup, &path));
        } else {
            replace(&backup, &path);
            assert!(!words.file.is_current());
            words.add("fourth");
        }
        assert_eq!(words_in(&path), words.memory);
        let displaced = words.file.take_displaced();
        assert_eq!(Vec::from_iter(displaced.iter().map(|path| words_in(path))), [["first", "second"]]);
    }
}

#[test]
fn directory_that_another_agent_has_taken_is_left_alone() {
    let mut words = Words::new();
    let directory = words.path().parent().unwrap().to_owned();
    fs::remove_dir_all(&directory).unwrap();
    let other = Lock::new(&directory).unwrap();
    other.hold().unwrap();

    std::assert_matches!(words.file.try_commit(&|_, _| Ok(())), Err(DataError::InUse));
    assert!(!words.path().exists());
}

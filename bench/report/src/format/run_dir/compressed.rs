//! Logs, histograms and time series as `NAME.gz`.
//!
//! A run writes plain files, because scripts read them. Compression is a later step. The manifest keeps the names and hashes of the plain
//! files, so `gunzip` undoes that step, and a folder is valid at every moment of it.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read},
    path::{Path, PathBuf},
};

use flate2::{Compression, read::MultiGzDecoder, write::GzEncoder};

use super::{Run, RunError, SLICES_FILE, at, file_name, files_of, hash_file, sync_parent};

const SUFFIX: &str = ".gz";
/// Runs of earlier formats stay plain, so that the programs that wrote them still read them.
const FORMAT_MIN: u32 = 9;
/// Largest content of a compressed file. A larger file stays plain.
const PLAIN_BYTES_MAX: u64 = 1 << 30;

/// Compresses the logs, histograms and time series of a run, and returns how many files that were. Fails at a file that has changed since
/// the run.
pub fn compress(run: &Run) -> Result<usize, RunError> {
    let mut count = 0;
    for path in files_of(&run.dir)?.iter().filter(|path| run.manifest.format >= FORMAT_MIN && is_bulk(path)) {
        let Some(hash) = run.manifest.files.get(&file_name(path)) else { continue };
        if hash_file(path)? != *hash {
            return Err(at(path)(io::Error::other("changed since the run: its hash differs")));
        }
        let packed = path_of(path);
        // An interrupted call may have left both files.
        if !unpack(&packed).is_ok_and(|plain| blake3::hash(&plain).to_hex().as_str() == hash) {
            pack(path, &packed).map_err(at(&packed))?;
        }
        sync_parent(path)?;
        fs::remove_file(path).map_err(at(path))?;
        count += 1;
    }
    Ok(count)
}

fn is_bulk(path: &Path) -> bool {
    let name = file_name(path);
    (name == SLICES_FILE || [".hlog", ".jsonl", ".log", ".folded"].iter().any(|end| name.ends_with(end)))
        && fs::symlink_metadata(path).is_ok_and(|file| file.is_file() && file.len() <= PLAIN_BYTES_MAX)
}

/// Fails if `packed` exists.
fn pack(path: &Path, packed: &Path) -> io::Result<()> {
    let (mut plain, new) = (File::open(path)?, tempfile::NamedTempFile::new_in(path.with_file_name("."))?);
    let mut encoder = GzEncoder::new(new.as_file(), Compression::best());
    io::copy(&mut plain, &mut encoder)?;
    let file = encoder.finish()?;
    file.set_permissions(plain.metadata()?.permissions())?;
    file.sync_all()?;
    new.persist_noclobber(packed)?;
    Ok(())
}

fn unpack(packed: &Path) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    MultiGzDecoder::new(File::open(packed)?).take(PLAIN_BYTES_MAX + 1).read_to_end(&mut plain)?;
    if plain.len() as u64 > PLAIN_BYTES_MAX {
        return Err(io::Error::new(
            ErrorKind::FileTooLarge,
            "it holds more than 1 GiB; unpack it with gunzip",
        ));
    }
    Ok(plain)
}

fn path_of(plain: &Path) -> PathBuf {
    plain.with_file_name(file_name(plain) + SUFFIX)
}

/// The name that a file has in the manifest.
pub(crate) fn plain_name(name: &str) -> &str {
    name.strip_suffix(SUFFIX).unwrap_or(name)
}

/// Whether only the compressed form of this file exists.
pub(crate) fn is_compressed(plain: &Path) -> bool {
    !plain.exists() && path_of(plain).is_file()
}

/// The content of a file in either form.
pub(crate) fn content(plain: &Path) -> Result<Vec<u8>, RunError> {
    let packed = path_of(plain);
    if is_compressed(plain) {
        unpack(&packed).map_err(at(&packed))
    } else {
        fs::read(plain).map_err(at(plain))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::selection::select;
    use crate::format::{run_dir::HLOG_FILE, validate::validate};
    use crate::testing::{measured_cell, write_run};

    /// A run, and the path and content of its histograms.
    fn stored() -> (tempfile::TempDir, Run, PathBuf, Vec<u8>) {
        let results = tempfile::tempdir().unwrap();
        let run = Run::read(&write_run(results.path(), "quick", &[measured_cell()])).unwrap();
        let log = run.dir.join(HLOG_FILE);
        let plain = fs::read(&log).unwrap();
        (results, run, log, plain)
    }

    #[test]
    fn a_compressed_run_is_valid_and_exports_its_plain_files() {
        let (results, run, log, plain) = stored();
        assert_eq!([compress(&run).unwrap(), compress(&run).unwrap()], [1, 0]);
        assert!(is_compressed(&log) && validate(&run.dir).is_empty());
        let selection = select(run, &[]).unwrap();
        for _ in 0..2 {
            let paths = crate::pages::export::write(&selection, &results.path().join("paper")).unwrap();
            assert_eq!(fs::read(paths.last().unwrap()).unwrap(), plain);
        }
    }

    #[test]
    fn a_truncated_or_replaced_compressed_file_is_a_problem() {
        let (_results, run, log, plain) = stored();
        fs::write(&log, [&plain[..], b"#\n"].concat()).unwrap();
        pack(&log, &path_of(&log)).unwrap();
        fs::remove_file(&log).unwrap();
        assert!(validate(&run.dir)[0].what.contains("its hash differs"));
        File::options().write(true).open(path_of(&log)).unwrap().set_len(50).unwrap();
        assert!(validate(&run.dir)[0].what.contains("latency.hlog.gz"));
    }

    #[test]
    fn an_interrupted_compression_continues() {
        let (_results, run, log, plain) = stored();
        pack(&log, &path_of(&log)).unwrap();
        assert_eq!((compress(&run).unwrap(), content(&log).unwrap()), (1, plain));
    }

    #[test]
    fn foreign_files_changed_files_and_earlier_formats_stay() {
        let (_results, mut run, log, _) = stored();
        fs::write(path_of(&log), "mine").unwrap();
        assert!(compress(&run).is_err() && fs::read(path_of(&log)).unwrap() == b"mine");
        fs::write(&log, "edited").unwrap();
        assert!(compress(&run).unwrap_err().to_string().contains("changed since the run"));
        run.manifest.format = FORMAT_MIN - 1;
        assert!(compress(&run).unwrap() == 0 && log.exists());
    }
}

//! Writes text files as a POSIX tar archive of bounded size. Such an archive is itself text.

use tar::{Builder, EntryType, Header};

/// Maximum length of a file. A longer one loses its end.
pub(super) const MAX_FILE_BYTES: usize = 2 << 20;
/// Maximum length of the archive. Files that do not fit are listed in `omitted.txt`.
const MAX_BYTES: usize = 32 << 20;
/// The part of [`MAX_BYTES`] that is kept for that list and the end of the archive.
const RESERVE_BYTES: usize = 256 << 10;
const BLOCK_BYTES: usize = 512;
/// With this limit, every path fits into the 100 bytes of a header.
const MAX_NAME_CHARS: usize = 32;
const CUT: &str = "\n(cut at the size limit)\n";

/// Turns a name from another machine into one part of a path.
pub(super) fn safe_name(name: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-.".contains(c) { c } else { '_' };
    name.chars().take(MAX_NAME_CHARS).map(safe).collect()
}

/// Packs the files into `directory`, in their order. `time` is in seconds since the Unix epoch.
pub(super) fn pack(directory: &str, time: u64, files: &[(String, String)]) -> String {
    let (mut archive, mut omitted) = (Builder::new(Vec::new()), String::new());
    for (path, text) in files {
        let text = cut(text);
        if archive.get_ref().len() + text.len() + 2 * BLOCK_BYTES > MAX_BYTES - RESERVE_BYTES {
            omitted.push_str(path);
            omitted.push('\n');
        } else {
            append(&mut archive, &format!("{directory}/{path}"), time, &text);
        }
    }
    if !omitted.is_empty() {
        append(&mut archive, &format!("{directory}/omitted.txt"), time, &omitted);
    }
    let bytes = archive.into_inner().expect("a vector accepts every write");
    String::from_utf8(bytes).expect("the files are text, and the headers are ASCII")
}

fn cut(text: &str) -> String {
    if text.len() <= MAX_FILE_BYTES {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(MAX_FILE_BYTES - CUT.len());
    format!("{}{CUT}", &text[..end])
}

fn append(archive: &mut Builder<Vec<u8>>, path: &str, time: u64, text: &str) {
    let mut header = Header::new_ustar();
    header.set_entry_type(EntryType::Regular);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(time);
    header.set_size(text.len() as u64);
    archive
        .append_data(&mut header, path, text.as_bytes())
        .expect("the path is relative, and made of safe names");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_archive_is_bounded_and_names_what_it_omits() {
        let files: Vec<_> =
            (0..20).map(|number| (format!("file{number}"), "é".repeat(MAX_FILE_BYTES))).collect();
        let archive = pack("d", 0, &files);
        assert!(archive.len() <= MAX_BYTES);
        assert!(archive.starts_with("d/file0\0") && archive.contains(CUT));
        assert!(archive.trim_end_matches('\0').ends_with("file18\nfile19\n"));
    }

    #[test]
    fn a_name_cannot_leave_its_directory() {
        assert_eq!(safe_name("../é\n/x"), "..____x");
        assert_eq!(safe_name(&"x".repeat(500)).len(), MAX_NAME_CHARS);
    }
}

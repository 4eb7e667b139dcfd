//! Tests of the backlog's message files: written messages are read back, damaged data is never returned, and a crash leaves a valid set of
//! files.

use std::fs;
use std::sync::Arc;

use super::*;

fn message(number: u64) -> Vec<u8> {
    number.to_be_bytes().repeat(1 + number as usize % 200)
}

fn open(dir: &Path) -> Arc<MessageFiles> {
    let files = MessageFiles::open(dir.join("backlog")).unwrap();
    files.set_checked();
    files
}

fn write(
    files: &Arc<MessageFiles>,
    numbers: impl IntoIterator<Item = u64>,
    bytes: u64,
) -> Vec<Arc<MessageFile>> {
    let mut writer = FilesWriter::new(files, bytes);
    numbers.into_iter().for_each(|number| writer.push(number, &message(number)).unwrap());
    writer.finish().unwrap()
}

fn on_disk(files: &MessageFiles) -> usize {
    fs::read_dir(files.dir()).unwrap().count()
}

#[test]
fn messages_are_read_back_from_many_files() {
    let dir = tempfile::tempdir().unwrap();
    let files = open(dir.path());
    assert!(
        write(&files, [], 1).is_empty() && !files.dir().exists(),
        "the directory comes with the first file"
    );
    files.add(write(&files, (2..8000).step_by(2), 1)).unwrap();
    assert!(files.size().0 > 64, "more than are kept open");
    let files = open(dir.path());
    let mut reader = MessageReader::new(&files);
    for number in (0..8002).chain([4000, 2, 7998]) {
        let wanted = (number % 2 == 0 && (2..8000).contains(&number)).then(|| message(number).into());
        assert_eq!(reader.get(number), Ok(wanted), "{number}");
    }
    let mut writer = FilesWriter::new(&files, 1);
    writer.push(9000, &[]).unwrap();
    assert!(writer.push(9000, &[]).is_err(), "numbers ascend");
}

#[test]
fn message_file_format_matches_the_pinned_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = FilesWriter::new(&open(dir.path()), FILE_BYTES);
    writer.push(10, b"a").unwrap();
    writer.push(17, b"bc").unwrap();
    let file = writer.finish().unwrap().remove(0);
    assert!(file.path.ends_with("backlog/000000000000000a-0000000000000011.1"));
    let block = b"\0\0\0\0\0\0\0\x0a\0\0\0\x01a\0\0\0\0\0\0\0\x11\0\0\0\x02bc";
    let checksum = |bytes: &[u8]| crc32fast::hash(bytes).to_be_bytes();
    let index =
        [&b"\0\0\0\0\0\0\0\x0a\0\0\0\x1b"[..], &checksum(block), b"\0\0\0\0\0\0\0\x11\0\0\0\x01"].concat();
    assert_eq!(fs::read(&file.path).unwrap(), [&[1][..], block, &index, &checksum(&index)].concat());
}

#[test]
fn any_changed_byte_or_truncation_of_a_file_is_reported_as_damage() {
    let dir = tempfile::tempdir().unwrap();
    let file = write(&open(dir.path()), 1..4, FILE_BYTES).remove(0);
    let whole = fs::read(&file.path).unwrap();
    for at in 0..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 0x10;
        for bytes in [&changed[..], &whole[..at]] {
            fs::write(&file.path, bytes).unwrap();
            let files = open(dir.path());
            let damage = MessageReader::new(&files).get(2).expect_err("it is not returned");
            assert_eq!((files.damage.all(), damage.numbers.clone()), (vec![damage], 1..=3), "byte {at}");
        }
    }
}

#[test]
fn absent_message_counts_as_damaged_until_the_files_are_verified() {
    let dir = tempfile::tempdir().unwrap();
    let files = open(dir.path());
    [1..4, 10..14].into_iter().for_each(|numbers| files.add(write(&files, numbers, FILE_BYTES)).unwrap());
    assert_eq!(MessageReader::new(&files).get(6), Ok(None));
    let files = MessageFiles::open(files.dir().to_owned()).unwrap();
    assert_eq!(MessageReader::new(&files).get(6).unwrap_err().numbers, 4..=9);
    files.set_checked();
    assert!(MessageReader::new(&files).get(7).is_err(), "it is known as damage");
}

#[test]
fn replaced_file_is_deleted_only_when_released_or_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let files = open(dir.path());
    [1..10, 10..20].into_iter().for_each(|numbers| files.add(write(&files, numbers, FILE_BYTES)).unwrap());
    let (held, ()) = files.hold(|| ());
    assert!(files.replace(&held, write(&files, [5, 15], FILE_BYTES)));
    assert!(!files.replace(&held, write(&files, [6], FILE_BYTES)), "they are replaced already");
    assert_eq!((on_disk(&files), held[0].blocks(0).flatten().count()), (3, 1));

    let crashed = tempfile::tempdir().unwrap();
    fs::create_dir(crashed.path().join("backlog")).unwrap();
    for entry in fs::read_dir(files.dir()).unwrap().flatten() {
        fs::copy(entry.path(), crashed.path().join("backlog").join(entry.file_name())).unwrap();
    }
    fs::write(crashed.path().join("backlog/9.part"), "half").unwrap();
    let again = open(crashed.path());
    assert_eq!((on_disk(&again), again.hold(|| ()).0[0].numbers()), (1, 5..=15));

    drop(held);
    assert_eq!(on_disk(&files), 1);
    files.remove_from(15).unwrap();
    assert_eq!(on_disk(&files), 0);
}

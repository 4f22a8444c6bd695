//! Checks that `src/gen/` is what `proto/` generates. With `UPDATE=1`, generates `src/gen/` again.

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs};

use prost::Message;

const PROTOS: [&str; 6] =
    ["kv.proto", "auth.proto", "rpc.proto", "lock.proto", "election.proto", "health.proto"];

const REGENERATE: &str = "run `UPDATE=1 cargo test -p etcd-api generated` and commit";

#[test]
fn the_committed_code_is_up_to_date() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let committed_dir = package.join("src/gen");
    let fresh_dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("gen");
    if fresh_dir.exists() {
        fs::remove_dir_all(&fresh_dir).expect("remove what an earlier run left");
    }
    fs::create_dir_all(&fresh_dir).expect("make the directory to generate into");

    let descriptors = protox::compile(PROTOS, [package.join("proto")]).expect("parse the protos");
    fs::write(fresh_dir.join("descriptors.bin"), descriptors_for_json(&package.join("proto")))
        .expect("write the descriptors");
    tonic_prost_build::configure()
        .bytes(".")
        .build_transport(false)
        .emit_rerun_if_changed(false)
        .out_dir(&fresh_dir)
        .compile_fds(descriptors)
        .expect("generate from the protos");

    let fresh = files(&fresh_dir);
    assert!(!fresh.is_empty(), "nothing was generated");
    if env::var_os("UPDATE").is_some_and(|value| value == "1") {
        for name in files(&committed_dir).keys() {
            fs::remove_file(committed_dir.join(name)).expect("remove the old file");
        }
        for (name, content) in &fresh {
            fs::write(committed_dir.join(name), content).expect("write the new file");
        }
    }

    let committed = files(&committed_dir);
    let names = |files: &BTreeMap<String, Vec<u8>>| files.keys().cloned().collect::<Vec<_>>();
    assert_eq!(
        names(&committed),
        names(&fresh),
        "src/gen has missing or extra files: {REGENERATE}"
    );
    for (name, content) in &fresh {
        // `assert_eq` would print both files.
        assert!(committed[name] == *content, "src/gen/{name} is out of date: {REGENERATE}");
    }
}

/// Returns the encoded descriptors without comments. A field with a `json_name` in its source is
/// renamed to it, so that every field has the name that etcd gives it.
fn descriptors_for_json(protos: &Path) -> Vec<u8> {
    // Field numbers in `descriptor.proto`: `message_type`, `field` and `json_name`.
    const MESSAGE: i32 = 4;
    const FIELD: i32 = 2;
    const JSON_NAME: i32 = 10;
    let mut descriptors = protox::compile(PROTOS, [protos]).expect("parse the protos");
    for file in &mut descriptors.file {
        for location in file.source_code_info.take().expect("protox adds it").location {
            if let [MESSAGE, message, FIELD, field, JSON_NAME] = location.path[..] {
                let field = &mut file.message_type[message as usize].field[field as usize];
                field.name = field.json_name.clone();
            }
        }
    }
    descriptors.encode_to_vec()
}

/// Returns the content of every file directly in `dir`, by file name.
fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    fs::read_dir(dir)
        .expect("list the directory")
        .map(|entry| entry.expect("list the directory").path())
        .map(|path| {
            let name = path.file_name().expect("it is in a directory").to_string_lossy();
            (name.into_owned(), fs::read(&path).expect("read the file"))
        })
        .collect()
}

//! Writes a container image for all architectures, as an OCI image layout in a tar file.
//!
//! The image has one layer with the programs, and no base image. Source: the OCI image format
//! specification 1.1.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use anyhow::Result;
use serde_json::{Value, json};

use super::programs::{PROGRAMS, Program, Programs, TRAINING};
use super::release::Release;
use super::tree::{Tree, gzip, sha256};

/// The start of each media type.
const OCI: &str = "application/vnd.oci.image";

/// Writes the image into `output`, which has the licences.
pub(super) fn write(built: &[Programs], release: &Release, output: &Tree) -> Result<()> {
    let layout = Tree::temporary("image")?;
    let manifests = built.iter().map(|programs| add_image(&layout, programs, release, output));
    let manifests = manifests.collect::<Result<Vec<_>>>()?;
    let index = |manifests: &[Value]| json!({"schemaVersion": 2, "mediaType": format!("{OCI}.index.v1+json"), "manifests": manifests});
    let mut named = add_json(&layout, "index", &index(&manifests))?;
    named["annotations"] = json!({"org.opencontainers.image.ref.name": "raftlab:latest"});
    layout.write("index.json", index(&[named]).to_string())?;
    layout.write("oci-layout", json!({"imageLayoutVersion": "1.0.0"}).to_string())?;
    layout.set_modes()?;
    layout.pack(&output.path("raftlab-oci.tar"), release)
}

/// Adds the image of one architecture. Returns the descriptor of its manifest.
fn add_image(
    layout: &Tree,
    programs: &Programs,
    release: &Release,
    output: &Tree,
) -> Result<Value> {
    let files = Tree::temporary("layer")?;
    for Program { name, .. } in PROGRAMS.into_iter().chain([TRAINING]) {
        files.copy_program(&format!("usr/local/bin/{name}"), programs.files.path(name))?;
    }
    files.copy("usr/local/share/doc/raftlab/LICENSES.txt", output.path("LICENSES.txt"))?;
    files.write("etc/hosts", "127.0.0.1 localhost\n::1 localhost\n")?;
    let writable = ["tmp", "var/lib/raft-node"].map(|folder| files.path(folder));
    writable.iter().try_for_each(fs::create_dir_all)?;
    files.set_modes()?;
    // The container can run as any user.
    for folder in writable {
        fs::set_permissions(folder, Permissions::from_mode(0o1777))?;
    }
    let archive = layout.path("layer.tar");
    files.pack(&archive, release)?;
    let unpacked_digest = format!("sha256:{}", sha256(&archive)?);
    gzip(&archive)?;
    let layer = add_blob(layout, "layer.v1.tar+gzip", "layer.tar.gz")?;

    let architecture = programs.architecture.name;
    let config = json!({
        "created": release.time,
        "architecture": architecture,
        "os": "linux",
        "rootfs": {"type": "layers", "diff_ids": [unpacked_digest]},
        "config": {
            "Entrypoint": ["/usr/local/bin/raft-node"],
            "Env": ["PATH=/usr/local/bin", "HOME=/tmp"],
            "User": "65532:65532",
            "WorkingDir": "/var/lib/raft-node",
            "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
            "Labels": {
                "org.opencontainers.image.version": release.full_version(),
                "org.opencontainers.image.revision": release.commit,
            },
        },
    });
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": format!("{OCI}.manifest.v1+json"),
        "config": add_json(layout, "config", &config)?,
        "layers": [layer],
    });
    let mut descriptor = add_json(layout, "manifest", &manifest)?;
    descriptor["platform"] = json!({"architecture": architecture, "os": "linux"});
    Ok(descriptor)
}

fn add_json(layout: &Tree, kind: &str, content: &Value) -> Result<Value> {
    layout.write("blob", content.to_string())?;
    add_blob(layout, &format!("{kind}.v1+json"), "blob")
}

/// Moves a file of the layout to the place that its digest gives it. Returns its descriptor.
fn add_blob(layout: &Tree, media_type: &str, file: &str) -> Result<Value> {
    let file = layout.path(file);
    let (digest, size) = (sha256(&file)?, fs::metadata(&file)?.len());
    fs::create_dir_all(layout.path("blobs/sha256"))?;
    fs::rename(file, layout.path(&format!("blobs/sha256/{digest}")))?;
    Ok(json!({
        "mediaType": format!("{OCI}.{media_type}"),
        "digest": format!("sha256:{digest}"),
        "size": size,
    }))
}

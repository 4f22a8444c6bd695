//! Finds where a member expects its files, which account must own them, and whether its machine
//! keeps it from starting.
//!
//! No file names the account of a service. It is the first owner other than root of the member's
//! files. If all are root's, the member runs as root or cannot start, and only the operator knows which.

use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use node_protocol::identity::urls::Url;
use node_recover::plan::{Cause, Site};
use node_restore::bolt::schema::Member;
use node_restore::files::{Files as _, Owner, RealFiles};
use node_restore::report::Damage;
use rustix::fs::{StatVfsMountFlags, statvfs};

use crate::commands::stopped_member::{has_run_raft_node, member_dir};

const ROOT: u32 = 0;

/// The free space that a start needs. etcd reserves a log file of this size.
pub(super) const START_BYTES: u64 = 64 << 20;

/// Returns the site of the member whose directory, or a part of it, was named as `given`. A `member`
/// that was moved to some other folder has none.
pub(super) fn find(given: &Path, wal_dir: Option<&Path>) -> Option<Site> {
    let data_dir = data_dir(given)?;
    let member = data_dir.join("member");
    let text = |path: &Path| path.components().as_path().display().to_string();
    let own_log = member.join("wal");
    // No member keeps its --wal-dir inside `member`. An operator has renamed that log.
    let is_inside = |dir: &&Path| {
        let real = dir.canonicalize().ok().zip(member.canonicalize().ok());
        real.is_some_and(|(dir, member)| dir.starts_with(member))
    };
    let mut log_moves = Vec::new();
    if let Some(renamed) = wal_dir.filter(is_inside).filter(|dir| !dir.ends_with("wal")) {
        log_moves.extend(own_log.exists().then(|| (text(&own_log), free_name(&text(&own_log)))));
        log_moves.push((text(renamed), text(&own_log)));
    }
    // `raft-node` records its --wal-dir as a link.
    let wal_dir = wal_dir.filter(|dir| !is_inside(dir)).map(Path::to_owned);
    let wal_dir = wal_dir.or_else(|| fs::read_link(own_log).ok());
    // A second move would replace an empty directory.
    let has_files = |dir: &&PathBuf| RealFiles.list(dir).is_ok_and(|files| !files.is_empty());
    let old_dirs = [Some(&member), wal_dir.as_ref()].into_iter().flatten().filter(has_files);
    let is_of_root = owner(given, wal_dir.as_deref()).is_none_or(Owner::is_root);
    let of_folder = || first_owner(&[data_dir.clone(), data_dir.join("..")]).map(describe_owner);
    Some(Site {
        is_of_root,
        likely_account: of_folder().or_else(|| packaged_account(given)).filter(|_| is_of_root),
        data_dir: text(&data_dir),
        wal_dir: wal_dir.as_deref().map(text),
        old_dirs: old_dirs.map(|dir| (text(dir), free_name(&text(dir)))).collect(),
        log_moves,
        is_raft_node: member_dir(given).is_some_and(|dir| has_run_raft_node(&dir)),
    })
}

/// Returns the first owner other than root of a member's files, or else root. Without any file it is
/// that of the data directory.
pub(super) fn owner(given: &Path, wal_dir: Option<&Path>) -> Option<Owner> {
    let mut files = files(given, wal_dir);
    files.retain(|file| file.exists());
    files.extend(files.is_empty().then(|| given.to_owned()));
    first_owner(&files).or_else(|| files.iter().find_map(|file| RealFiles.owner(file)))
}

/// Returns `USER:GROUP` of that owner, unless it is root.
pub(super) fn account(given: &Path, wal_dir: Option<&Path>) -> Option<String> {
    owner(given, wal_dir).filter(|owner| !owner.is_root()).map(describe_owner)
}

/// Returns the finding for a file that the member cannot open, because root has written it.
pub(super) fn wrong_owner(given: &Path, wal_dir: Option<&Path>) -> Option<Damage> {
    let is_closed = |file: &PathBuf| {
        // The member needs only to pass through its data directory, and to read the `.snap` files.
        let needed =
            if file.is_dir() || file.extension() == Some("snap".as_ref()) { 0o4 } else { 0o6 };
        file.metadata().is_ok_and(|found| found.uid() == ROOT && found.mode() & needed != needed)
    };
    let file = files(given, wal_dir).into_iter().chain(data_dir(given)).find(is_closed)?;
    Some(Damage::WrongOwner { file: file.display().to_string(), account: account(given, wal_dir)? })
}

/// Returns the causes that the disks and the addresses of this machine show.
pub(super) fn causes(site: &Site, member: Option<&Member>) -> Vec<Cause> {
    let of_disk = |dir: &String| {
        let (dir, free_bytes) = (dir.clone(), free_bytes(dir.as_ref())?);
        match statvfs(&dir).ok()?.f_flag.contains(StatVfsMountFlags::RDONLY) {
            true => Some(Cause::ReadOnly { dir }),
            false => (free_bytes < START_BYTES).then_some(Cause::NoSpace { dir, free_bytes }),
        }
    };
    let disk = [&site.data_dir].into_iter().chain(&site.wal_dir).find_map(of_disk);
    let urls = Url::parse_valid(member.map_or(&[], |member| &member.peer_urls));
    let address = urls.first().filter(|_| urls.iter().all(is_of_another_machine));
    let address = address.map(|url| Cause::OtherAddress { address: url.host().to_owned() });
    disk.into_iter().chain(address).collect()
}

/// Returns the bytes that a new file can take in a directory, without the reserve for root.
pub(super) fn free_bytes(dir: &Path) -> Option<u64> {
    let disk = statvfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
    let lacks_inodes = disk.f_files > 0 && disk.f_favail == 0;
    Some(if lacks_inodes { 0 } else { disk.f_bavail * disk.f_frsize })
}

/// Whether a URL has an IP address that this machine lacks. A name can follow its machine.
fn is_of_another_machine(url: &Url) -> bool {
    let address = url.host().trim_matches(['[', ']']).parse::<IpAddr>();
    address.is_ok_and(|address| {
        UdpSocket::bind((address, 0))
            .is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
    })
}

/// Returns `given`, or for a directory `member` the folder above it, if that has nothing else.
fn data_dir(given: &Path) -> Option<PathBuf> {
    if member_dir(given).as_deref() != Some(given) {
        return Some(given.to_owned());
    }
    let above = match given.parent().filter(|_| given.file_name().is_some()) {
        Some(parent) if parent == Path::new("") => ".".into(),
        Some(parent) => parent.to_owned(),
        None => given.join(".."),
    };
    let is_of_member = |entry: &PathBuf| {
        member_dir(entry).as_ref() == Some(entry) || entry.ends_with("lost+found")
    };
    let mut entries = fs::read_dir(&above).ok()?.flatten().map(|entry| entry.path());
    (given.ends_with("member") || entries.all(|entry| is_of_member(&entry))).then_some(above)
}

/// Returns the member's files and directories, without its data directory.
fn files(given: &Path, wal_dir: Option<&Path>) -> Vec<PathBuf> {
    let member = member_dir(given);
    let below =
        member.iter().flat_map(|member| [member.clone(), member.join("snap"), member.join("wal")]);
    let dirs = Vec::from_iter(below.chain(wal_dir.map(Path::to_owned)));
    let entries = dirs.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    let mut files = Vec::from_iter(entries.filter(|path| is_opened_by_member(path)));
    files.sort();
    dirs.into_iter().chain(files).collect()
}

/// Whether a file can keep the member from starting. An operator's copy such as `db.bak` cannot.
fn is_opened_by_member(file: &Path) -> bool {
    file.extension()
        .is_none_or(|extension| ["wal", "snap", "redb"].iter().any(|known| extension == *known))
}

/// Returns the owner of the first file that is not root's.
fn first_owner(files: &[PathBuf]) -> Option<Owner> {
    files.iter().filter_map(|file| RealFiles.owner(file)).find(|owner| !owner.is_root())
}

fn describe_owner(Owner { user, group }: Owner) -> String {
    format!("{}:{}", name("/etc/passwd", user), name("/etc/group", group))
}

/// Returns the name of an id in a table such as `/etc/passwd`, or else the id.
fn name(table: &str, id: u32) -> String {
    let (rows, id) = (fs::read_to_string(table).unwrap_or_default(), id.to_string());
    let row = rows.lines().find(|row| row.split(':').nth(2) == Some(&id));
    row.and_then(|row| row.split(':').next()).map_or(id.clone(), str::to_owned)
}

/// Returns the account whose home has the directory, as `/var/lib/etcd` is that of Debian's `etcd`.
fn packaged_account(given: &Path) -> Option<String> {
    let (rows, dir) = (fs::read_to_string("/etc/passwd").ok()?, given.canonicalize().ok()?);
    rows.lines().find_map(|row| {
        let [user, _, id, group, _, home, ..] = Vec::from_iter(row.split(':'))[..] else {
            return None;
        };
        // Many accounts have a home such as `/` or `/var/run`, which is not their own.
        let is_home = Path::new(home).ends_with(user) && dir.starts_with(home);
        let group = group.parse().ok().filter(|_| is_home && id != "0")?;
        Some(format!("{user}:{}", name("/etc/group", group)))
    })
}

/// Returns `DIR.old`, or `DIR.old-2` and so on.
pub(super) fn free_name(dir: &str) -> String {
    let later = (2_u64..).map(|number| format!("{dir}.old-{number}"));
    let mut names = [format!("{dir}.old")].into_iter().chain(later);
    names.find(|name| !Path::new(name).exists()).expect("there are more names than files")
}

//! The table of all kinds of damage: what each one means, what etcd prints, and the cure.

/// A kind of damage.
#[derive(Debug, PartialEq, Eq)]
pub struct DamageKind {
    /// The words with which the text of a finding begins.
    pub name: &'static str,
    /// The rest of a sentence whose subject is the member.
    pub meaning: &'static str,
    /// Parts of the messages with which etcd ends, the usual one first. `…` stands for a number.
    pub messages: &'static [&'static str],
    /// The least that brings the member's keys back.
    pub cure: Cure,
    /// Further sentences for the reference.
    pub remark: &'static str,
}

/// The least that brings the keys of a damaged member back, if no other member has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cure {
    /// Start it as it is.
    Restart,
    /// Delete one file, and start it.
    DeleteFile,
    /// Run `raft-node accept`, and start it.
    Accept,
    /// Give the files to the member's account, and start it.
    ChangeOwner,
    /// Save a snapshot of the directory, and restore it.
    Restore,
    /// The same if the log reaches back to the empty cluster or to another database; else a salvage.
    Replay,
    /// Save what can be read, and restore it.
    Salvage,
}

impl DamageKind {
    /// Whether etcd ends with these messages only beside running peers. An only member starts, and
    /// loses writes.
    pub fn is_noticed_only_by_peers(&self) -> bool {
        [&NO_LOG, &LOST_LOG_END, &AHEAD_OF_LOG].contains(&self)
    }
}

/// Defines a constant for each kind, and [`DamageKind::ALL`].
macro_rules! kinds {
    ($($name:ident = $kind:expr;)*) => {
        $(pub(super) const $name: DamageKind = $kind;)*

        impl DamageKind {
            /// Every kind, in the order of the reference.
            pub const ALL: &[&Self] = &[$(&$name),*];
        }
    };
}

kinds! {
    // The log.

    NO_LOG = DamageKind {
        name: "no log",
        meaning: "has no log",
        messages: &["has already been bootstrapped"],
        cure: Cure::Salvage,
        remark: "If the member had `--wal-dir`, name it.",
    };

    MISSING_LOG_FILE = DamageKind {
        name: "missing log file",
        meaning: "lacks a file of its log",
        messages: &["wal: file not found"],
        cure: Cure::Restore,
        remark: "No write is lost if the database has its entries.",
    };

    CUT_LOG_FILE = DamageKind {
        name: "cut log file",
        meaning: "has a log file that was cut",
        messages: &["max entry size limit exceeded", "unexpected EOF"],
        cure: Cure::Restore,
        remark: "No write is lost if the database has its entries.",
    };

    DAMAGED_RECORD = DamageKind {
        name: "damaged log record",
        meaning: "has a damaged record in its log",
        messages: &["walpb: crc mismatch"],
        cure: Cure::Restore,
        remark: "No write is lost if the database has its entries.",
    };

    TORN_WRITE = DamageKind {
        name: "torn tail",
        meaning: "has an incomplete write at the end of its log",
        messages: &[],
        cure: Cure::Restart,
        remark: "That write was never acknowledged.",
    };

    CHANGED_LAST_WRITE = DamageKind {
        name: "damaged last write",
        meaning: "has a damaged write at the end of its log",
        messages: &["walpb: crc mismatch"],
        cure: Cure::Restore,
        remark: "That write is left out, although it can have been acknowledged.",
    };

    LOST_LOG_END = DamageKind {
        name: "missing end of the log",
        meaning: "has lost the end of its log",
        messages: &["tocommit(…) is out of range"],
        cure: Cure::Restore,
        remark: "The newest writes can be lost.",
    };

    MISSING_ENTRIES = DamageKind {
        name: "missing entries",
        meaning: "lacks entries that its log calls committed",
        messages: &["state.commit … is out of range"],
        cure: Cure::Salvage,
        remark: "These writes are lost.",
    };

    LOG_BEHIND_FILE = DamageKind {
        name: "log behind another file",
        meaning: "has lost the end of its log, as a newer file shows",
        messages: &["snapshot file doesn't exist"],
        cure: Cure::Restore,
        remark: "The disk has lost writes that it had synced.",
    };

    MISSING_SNAP = DamageKind {
        name: "missing .snap",
        meaning: "has no valid .snap file",
        messages: &["wal: file not found"],
        cure: Cure::Restore,
        remark: "Database and log have all writes.",
    };

    // A database that cannot be used.

    MISSING_DATABASE = DamageKind {
        name: "missing database",
        meaning: "has no database",
        messages: &["snapshot file doesn't exist"],
        cure: Cure::Replay,
        remark: "",
    };

    INVALID_DATABASE = DamageKind {
        name: "invalid database",
        meaning: "has a database whose first pages are destroyed",
        messages: &["invalid database"],
        cure: Cure::Replay,
        remark: "",
    };

    CUT_DATABASE = DamageKind {
        name: "cut database",
        meaning: "has a database that was cut",
        messages: &["unexpected fault address"],
        cure: Cure::Replay,
        remark: "",
    };

    DAMAGED_PAGE = DamageKind {
        name: "damaged database",
        meaning: "has a damaged page in its database",
        messages: &["failed to get all reachable pages", "assertion failed: Page expected to be"],
        cure: Cure::Replay,
        remark: "",
    };

    DAMAGED_STATE = DamageKind {
        name: "damaged state",
        meaning: "has a damaged or missing database",
        messages: &[],
        cure: Cure::Replay,
        remark: "`raft-node` first tries its copy `member/snap/db`.",
    };

    EMPTY_DATABASE = DamageKind {
        name: "empty database",
        meaning: "has an empty database in the place of the restored one",
        messages: &["snapshot file doesn't exist"],
        cure: Cure::Replay,
        remark: "",
    };

    FOREIGN_DATABASE = DamageKind {
        name: "foreign database",
        meaning: "has the database of another cluster",
        messages: &[],
        cure: Cure::Replay,
        remark: "",
    };

    GAP_BEFORE_LOG = DamageKind {
        name: "gap between database and log",
        meaning: "has a database that ends before its log begins",
        messages: &["snapshot file doesn't exist"],
        cure: Cure::Replay,
        remark: "",
    };

    UNFIT_BACKUP = DamageKind {
        name: "unfit backup",
        meaning: "has a log that does not continue the backup",
        messages: &[],
        cure: Cure::Replay,
        remark: "After a restore, only a backup of the new cluster fits.",
    };

    KEYS_IN_OTHER_FILES = DamageKind {
        name: "keys in other files",
        meaning: "has keys that only a salvage can join",
        messages: &[],
        cure: Cure::Salvage,
        remark: "A replay is possible, but damaged files or a backup have newer or better values.",
    };

    SUBSTITUTED = DamageKind {
        name: "substitute for the database",
        meaning: "is read from other files than its database",
        messages: &[],
        cure: Cure::Restore,
        remark: "The keys are wrong if such a file is from a copy that was started, forced or \
                 restored.",
    };

    // A database that is used.

    OLDER_THAN_SNAP = DamageKind {
        name: "database older than the newest .snap",
        meaning: "has a database that is older than its .snap file",
        messages: &["snapshot file doesn't exist"],
        cure: Cure::Restore,
        remark: "The log has the entries between them.",
    };

    AHEAD_OF_LOG = DamageKind {
        name: "database ahead of the log",
        meaning: "has a log that ends before its database",
        messages: &["tocommit(…) is out of range"],
        cure: Cure::Restore,
        remark: "The newest writes can be lost. A single etcd that is restarted on it drops new \
                 writes.",
    };

    BAD_META_PAGE = DamageKind {
        name: "bad meta page",
        meaning: "has one damaged meta page in its database",
        messages: &[],
        cure: Cure::Restart,
        remark: "The other one is used, with more of the log.",
    };

    BROKEN_FREE_LIST = DamageKind {
        name: "broken free list",
        meaning: "has a broken list of free pages in its database",
        messages: &["invalid freelist page"],
        cure: Cure::Restore,
        remark: "The snapshot gets a new one.",
    };

    OVERLAPPING_PAGES = DamageKind {
        name: "overlapping pages",
        meaning: "has overlapping pages in its database",
        messages: &["failed to get all reachable pages"],
        cure: Cure::Restore,
        remark: "Its keys are whole.",
    };

    REPAIRED_VALUES = DamageKind {
        name: "damaged values",
        meaning: "has damaged values in its database",
        messages: &[],
        cure: Cure::Restore,
        remark: "They are taken from the log, if only one put can have made them.",
    };

    UNEXPLAINED_VALUES = DamageKind {
        name: "unexplained values",
        meaning: "has other values in its database than in its log",
        messages: &[],
        cure: Cure::Restore,
        remark: "Those of the log are used. After a deleted log, the database is the right one.",
    };

    // Doubts that database and log belong together.

    CONTRADICTS_LOG = DamageKind {
        name: "database contradicts the log",
        meaning: "has a database that contradicts its log",
        messages: &[],
        cure: Cure::Restore,
        remark: "The database is used if it has writes that the log has lost, or if there is no \
                 other.",
    };

    KEYS_BEFORE_LOG = DamageKind {
        name: "keys from before the log",
        meaning: "has keys in its database that are older than its log",
        messages: &[],
        cure: Cure::Salvage,
        remark: "If the log was deleted once, these are your keys.",
    };

    BEGUN_AGAIN = DamageKind {
        name: "database begun again",
        meaning: "has gone on with an empty database",
        messages: &[],
        cure: Cure::Restore,
        remark: "The older keys are missing. `recover undo` puts back those of a backup.",
    };

    UNKNOWN_TO_LOG = DamageKind {
        name: "database unknown to the log",
        meaning: "has a database whose newest change is not in its log",
        messages: &[],
        cure: Cure::Restore,
        remark: "It can be a backup that was copied there. A restored member that has refused \
                 every put looks the same.",
    };

    OTHER_RESTORE = DamageKind {
        name: "database of another restore",
        meaning: "has the database of another restore",
        messages: &[],
        cure: Cure::Restore,
        remark: "If it was copied there, the log is applied twice.",
    };

    DAMAGED_BACKUP = DamageKind {
        name: "damaged backup",
        meaning: "is read from a backup that lacks a revision",
        messages: &[],
        cure: Cure::Restore,
        remark: "The backup has the damage of the database from which it was saved.",
    };

    UNCONFIRMED_START = DamageKind {
        name: "unconfirmed start",
        meaning: "has a log that is not known to continue the keys before it",
        messages: &[],
        cure: Cure::Restore,
        remark: "The keys are wrong if the cluster was restored in between.",
    };

    // Entries that a start of etcd applies in another way, or not at all.

    DROPPED_BY_FORCE = DamageKind {
        name: "entries dropped by a force",
        meaning: "has lost entries to --force-new-cluster",
        messages: &[],
        cure: Cure::Restore,
        remark: "etcd 3.4 can drop an entry that it has applied. A new member would lack that \
                 write.",
    };

    REPLAY_ACROSS_FORCE = DamageKind {
        name: "replay across a force",
        meaning: "has lost its database after --force-new-cluster",
        messages: &[],
        cure: Cure::Restore,
        remark: "Later transactions can be missing. Name a backup from after the force.",
    };

    DISARMED_ALARM = DamageKind {
        name: "disarmed alarm",
        meaning: "has writes in its log that an alarm has refused",
        messages: &[],
        cure: Cure::Restore,
        remark: "etcd 3.4 applies them if it restarts before the next write, which shifts all \
                 later revisions. They are left out.",
    };

    EARLY_LEASE = DamageKind {
        name: "lease used before its grant",
        meaning: "has a put in its log that etcd may have refused",
        messages: &[],
        cure: Cure::Restore,
        remark: "etcd 3.4 applies it at a restart, if a client has granted that lease id before \
                 the next write.",
    };

    FATAL_TRANSACTION = DamageKind {
        name: "transaction that ends etcd",
        meaning: "has a transaction in its log that ends etcd at each start",
        messages: &[],
        cure: Cure::Restore,
        remark: "It keeps the value or lease of a key that it has deleted. It is left out.",
    };

    FATAL_PEER_URL = DamageKind {
        name: "peer URL that ends etcd",
        meaning: "has a malformed peer URL of another member",
        messages: &[],
        cure: Cure::Restore,
        remark: "`member update` does not check it.",
    };

    REMOVED_ALL_VOTERS = DamageKind {
        name: "no voter left",
        meaning: "has a log that removes every member",
        messages: &["removed all voters"],
        cure: Cure::Restore,
        remark: "A removed member was started with `--force-new-cluster`. Its keys are whole.",
    };

    // Whole files on which the member does not start.

    SECOND_CLUSTER = DamageKind {
        name: "second cluster",
        meaning: "has met a second cluster with its id",
        messages: &[],
        cure: Cure::DeleteFile,
        remark: "`raft-node` then refuses to start.",
    };

    HEALING = DamageKind {
        name: "healing",
        meaning: "went back in time, and has not healed yet",
        messages: &[],
        cure: Cure::Accept,
        remark: "`raft-node` starts, and heals beside a leader. Until then it counts for no \
                 majority.",
    };

    BACKUP_AS_COPY = DamageKind {
        name: "backup in the directory",
        meaning: "has a backup in the place of member/snap/db",
        messages: &[],
        cure: Cure::Restore,
        remark: "`raft-node` starts only without that file.",
    };

    WRONG_OWNER = DamageKind {
        name: "wrong owner",
        meaning: "has files that belong to root",
        messages: &["permission denied"],
        cure: Cure::ChangeOwner,
        remark: "Others of its files have another owner, so a command or a start has run as root.",
    };

    OTHER_DAMAGE = DamageKind {
        name: "other damage",
        meaning: "has damaged files",
        messages: &[],
        cure: Cure::Restore,
        remark: "The finding's own text says more.",
    };
}

//! Generates valid histories: clients of a model store, with watches, and with leases that end.

use lab_protocol::{
    Call, ClientNo, Compare, CompareResult, CompareTarget, Event, KeyRange, MemberNo, Numbered,
    OpId, Outcome, ReadBack, TxnOp,
};

use super::Random;
use super::store::Store;
use super::watching::{Changes, Watching};

/// The parameters of a generated history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub(crate) operations: usize,
    pub(crate) clients: usize,
    pub(crate) keys: usize,
    /// Operations of unknown outcome, in thousandths. A quarter of them happen at once, a quarter
    /// later or never, and half never.
    pub(crate) unknown_per_mille: usize,
    /// Compactions, in percent of the operations.
    pub(crate) compactions_percent: usize,
    /// The mean number of steps between two ends of leases. Serializable reads see the store as it
    /// was before the last lease ended.
    pub(crate) steps_between_leases: usize,
    /// The maximum number of watches.
    pub(crate) watches: usize,
}

/// One client.
enum Client {
    Idle,
    /// The operation was invoked and has not yet taken effect.
    Invoked(OpId, Call),
    /// The operation has taken effect or failed, but its answer has not arrived.
    Done(OpId, Outcome),
}

/// Generates a valid history.
pub(crate) fn make(seed: u64, shape: Shape) -> Vec<Numbered> {
    make_with_changes(seed, shape).0
}

/// Generates a valid history, and the changes of each revision if the shape has watches.
pub(crate) fn make_with_changes(seed: u64, shape: Shape) -> (Vec<Numbered>, Changes) {
    let mut maker = Maker {
        random: Random::new(seed),
        shape,
        store: Store::new(),
        stale: Store::new(),
        watching: Watching::new(),
        late: Vec::new(),
        lease: 1,
        invoked: 0,
        events: Vec::with_capacity(2 * shape.operations),
    };
    let mut clients: Vec<_> = (0..shape.clients).map(|_| Client::Idle).collect();
    let mut busy = true;
    while busy {
        let position = maker.random.below(clients.len());
        let client = std::mem::replace(&mut clients[position], Client::Idle);
        clients[position] = maker.step(position, client);
        busy = maker.invoked < shape.operations
            || clients.iter().any(|client| !matches!(client, Client::Idle));
    }
    maker.read_back();
    (maker.events, maker.watching.changes)
}

struct Maker {
    random: Random,
    shape: Shape,
    store: Store,
    /// The store of a member that lags behind.
    stale: Store,
    watching: Watching,
    /// Writes that their clients gave up, and that can happen later.
    late: Vec<Call>,
    /// The lease that new keys are attached to. It ends when the next one begins.
    lease: i64,
    /// The number of operations that were invoked so far.
    invoked: usize,
    events: Vec<Numbered>,
}

impl Maker {
    fn step(&mut self, position: usize, client: Client) -> Client {
        if !self.late.is_empty() && self.random.below(4 * self.shape.clients) == 0 {
            let which = self.random.below(self.late.len());
            let call = self.late.swap_remove(which);
            self.change(|store| _ = store.apply(&call));
        }
        if self.random.below(self.shape.steps_between_leases) == 0 {
            self.stale = self.store.clone();
            let lease = self.lease;
            self.change(|store| store.expire(lease));
            self.lease += 1;
        }
        if self.shape.watches > 0 && self.random.below(3) == 0 {
            let keys = self.keys();
            let Self { shape, store, watching, random, .. } = self;
            if let Some(event) = watching.step(store, shape.watches, keys, random) {
                self.record(event);
            }
        }
        match client {
            Client::Idle if self.invoked < self.shape.operations => self.invoke(position),
            Client::Idle => Client::Idle,
            Client::Invoked(op, call) => self.take_effect(op, call),
            Client::Done(op, outcome) => {
                self.record(Event::Returned { op, outcome });
                Client::Idle
            }
        }
    }

    fn invoke(&mut self, position: usize) -> Client {
        self.invoked += 1;
        let op = OpId(self.invoked as u64);
        let call = self.call(op);
        let client = ClientNo(u32::try_from(position + 1).expect("few clients"));
        let member = MemberNo(u8::try_from(position % 3 + 1).expect("below four"));
        self.record(Event::Invoked { op, client, member, call: call.clone() });
        Client::Invoked(op, call)
    }

    fn take_effect(&mut self, op: OpId, call: Call) -> Client {
        let unknown = self.random.per_mille(self.shape.unknown_per_mille);
        let outcome = match (unknown, self.random.below(4)) {
            (true, choice) => {
                match choice {
                    0 => self.change(|store| _ = store.apply(&call)),
                    1 => self.late.push(call),
                    _ => {}
                }
                Outcome::Info { error: "no answer in time".into() }
            }
            (false, _) if self.random.per_mille(10) => Outcome::Fail { error: "refused".into() },
            (false, _) => match call {
                Call::Get { serializable: true, .. } => self.stale.apply(&call),
                _ => {
                    let mut outcome = None;
                    self.change(|store| outcome = Some(store.apply(&call)));
                    outcome.expect("it was applied")
                }
            },
        };
        Client::Done(op, outcome)
    }

    /// Changes the store, and records the change for the watches.
    fn change(&mut self, change: impl FnOnce(&mut Store)) {
        if self.shape.watches == 0 {
            return change(&mut self.store);
        }
        let before = self.store.clone();
        change(&mut self.store);
        self.watching.changed(&before, &self.store);
    }

    /// Adds a read-back of all keys.
    fn read_back(&mut self) {
        let rows = self.store.rows.values();
        let rows = rows.map(|row| (row.key.clone(), row.value.clone(), row.mod_revision)).collect();
        let revision = self.store.revision;
        self.record(Event::ReadBack(Box::new(ReadBack {
            member: MemberNo(1),
            revision,
            rows,
            hash: (revision, 0),
            failed: String::new(),
        })));
    }

    fn record(&mut self, event: Event) {
        let seq = self.events.len() as u64 + 1;
        self.events.push(Numbered { seq, at_micros: 10 * seq, event });
    }

    fn call(&mut self, op: OpId) -> Call {
        if self.random.below(100) < self.shape.compactions_percent {
            let back = i64::try_from(self.random.below(3)).expect("small");
            return Call::Compact { revision: self.store.revision - back };
        }
        let key = self.key();
        match self.random.below(100) {
            0..37 => Call::Put { key, value: op.0.to_string() },
            37..70 => Call::Get { key, serializable: false },
            70..75 => Call::Get { key, serializable: true },
            75..83 => Call::Delete { key },
            _ => Call::Txn {
                compare: (0..self.random.below(3)).map(|_| self.compare()).collect(),
                then: self.ops(op, "t"),
                otherwise: self.ops(op, "o"),
            },
        }
    }

    fn key(&mut self) -> String {
        name(self.random.below(self.shape.keys))
    }

    fn keys(&mut self) -> KeyRange {
        let first = self.random.below(self.shape.keys);
        match self.random.below(2) {
            0 => KeyRange::one(name(first)),
            _ => {
                let end = first + 1 + self.random.below(4);
                KeyRange { key: name(first), end: Some(name(end)) }
            }
        }
    }

    /// Creates a comparison with the current row. About half of these comparisons are true.
    fn compare(&mut self) -> Compare {
        let key = self.key();
        let now = self.store.rows.get(&key).cloned().unwrap_or_default();
        let other = i64::try_from(self.random.below(2)).expect("small");
        let target = match self.random.below(4) {
            0 => CompareTarget::Value(now.value),
            1 => CompareTarget::Version(now.version + other),
            2 => CompareTarget::CreateRevision(now.create_revision + other),
            _ => CompareTarget::ModRevision(now.mod_revision + other),
        };
        let result = match self.random.below(6) {
            0 => CompareResult::Greater,
            1 => CompareResult::Less,
            2 => CompareResult::NotEqual,
            _ => CompareResult::Equal,
        };
        Compare { key, result, target }
    }

    /// Creates up to three operations that do not write a key twice. `branch` makes their values
    /// unique.
    fn ops(&mut self, op: OpId, branch: &str) -> Vec<TxnOp> {
        let mut ops: Vec<TxnOp> = Vec::new();
        for number in 0..self.random.below(4) {
            let keys = self.keys();
            let next = match self.random.below(5) {
                0 | 1 => TxnOp::Range { keys },
                2 => TxnOp::Delete { keys },
                _ => {
                    let value = format!("{}{branch}{number}", op.0);
                    let lease = if self.random.below(4) == 0 { self.lease } else { 0 };
                    TxnOp::Put { key: keys.key, value, lease }
                }
            };
            let twice = ops.iter().any(|other| match (other, &next) {
                (TxnOp::Put { key, .. }, TxnOp::Put { key: other, .. }) => key == other,
                (TxnOp::Put { key, .. }, TxnOp::Delete { keys })
                | (TxnOp::Delete { keys }, TxnOp::Put { key, .. }) => keys.contains(key),
                _ => false,
            });
            if !twice {
                ops.push(next);
            }
        }
        ops
    }
}

fn name(number: usize) -> String {
    format!("k{number:05}")
}

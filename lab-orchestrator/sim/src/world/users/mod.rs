//! Users in a lifetime. An administrator turns authentication on. Then it creates one user after
//! another, gives each a permission, and takes it away again in some way. Meanwhile clients log in
//! and try their tokens on random members. All calls go through the gRPC services of the members.
//!
//! The clients only read a key and delete it. This key never exists, so they change no revision.

mod calls;
mod rules;

use std::hash::Hash as _;
use std::sync::Arc;

use node_core::request::Request;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tonic::{Code, Status};

use super::{QUIET_MICROS, ScheduledEvent, Violation, World, member_no};
use crate::secrets::SimulatedSecrets;
use calls::{Call, Ending, Probe, SETUP_STEPS};
use rules::{Account, Expected, Token};

/// Interval in which the clients take their answers and send new calls.
const TURN_MICROS: u64 = 10_000;

/// Time after which a client gives up a call.
const TIMEOUT_MICROS: u64 = 1_000_000;

/// Maximum number of open calls, except that of the administrator.
const MAX_PROBES: usize = 4;

/// Clients with users. A simulated lab has none, and through this trait its program does not
/// contain their code.
pub(super) trait UserClients {
    /// Takes the answers and sends new calls.
    fn turn(&mut self, world: &mut World) -> Result<(), Violation>;

    /// Takes the calls to a member whose process ends. They must be dropped with the process.
    fn take_calls(&mut self, member_index: usize) -> Vec<Request<Result<String, Status>>>;
}

/// The administrator, the clients, and what they know.
pub(super) struct Users {
    random: ChaCha8Rng,
    secrets: Arc<SimulatedSecrets>,
    /// Number of acknowledged steps that turn authentication on.
    enable_steps: usize,
    root_token: Option<String>,
    /// The administrator works on the last account.
    accounts: Vec<Account>,
    open: Vec<OpenCall>,
}

struct OpenCall {
    call: Call,
    member: usize,
    /// For each member the number of its process, when the call was sent.
    lives: Vec<u64>,
    /// What was certain when the call was sent.
    expected: Expected,
    gives_up_at: u64,
    /// `None` once the member's process has ended.
    request: Option<Request<Result<String, Status>>>,
}

impl UserClients for Users {
    fn turn(&mut self, world: &mut World) -> Result<(), Violation> {
        if world.now() >= QUIET_MICROS - 500_000 {
            self.open.clear();
            return Ok(());
        }
        if !self.open.iter().any(|open| open.call.is_administrators()) {
            let call = self.next_administration();
            self.send(world, call);
        }
        if self.root_token.is_some() && self.open.len() <= MAX_PROBES {
            let call = self.next_probe();
            self.send(world, call);
        }
        for mut open in std::mem::take(&mut self.open) {
            match open.poll(world) {
                Some(answer) => self.learn(world, &open, answer)?,
                None => self.open.push(open),
            }
        }
        world.schedule(world.now() + TURN_MICROS, ScheduledEvent::Users);
        Ok(())
    }

    fn take_calls(&mut self, member_index: usize) -> Vec<Request<Result<String, Status>>> {
        let open = self.open.iter_mut().filter(|open| open.member == member_index);
        open.filter_map(|open| open.request.take()).collect()
    }
}

impl OpenCall {
    /// Returns the answer, or `Unavailable` if none will come.
    fn poll(&mut self, world: &mut World) -> Option<Result<String, Status>> {
        let Some(request) = self.request.as_mut().filter(|_| world.now() < self.gives_up_at) else {
            return Some(Err(Status::unavailable("no answer")));
        };
        let member = &world.members[self.member];
        if member.is_stopped() || member.busy_until > world.now() {
            return None;
        }
        let answer = request.poll();
        world.wake(self.member);
        answer
    }
}

impl Users {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: ChaCha8Rng::seed_from_u64(seed ^ 0x05e7_5eed),
            secrets: Arc::new(SimulatedSecrets::new(seed)),
            enable_steps: 0,
            root_token: None,
            accounts: vec![Account::default()],
            open: Vec::new(),
        }
    }

    fn next_administration(&mut self) -> Call {
        if self.enable_steps < calls::ENABLE_STEPS {
            return Call::Enable { step: self.enable_steps };
        }
        let Some(root) = self.root_token.clone() else { return Call::LogInAsRoot };
        let number = self.accounts.len() - 1;
        let account = &mut self.accounts[number];
        if account.setup_steps < SETUP_STEPS {
            return Call::SetUp { root, number, step: account.setup_steps };
        }
        // The account is used for a while first.
        if account.ending.is_none() && self.random.random_ratio(1, 8) {
            account.ending = Some(Ending::ALL[self.random.random_range(0..Ending::ALL.len())]);
        }
        match account.ending {
            Some(ending) => Call::End { root, number, ending },
            None => Call::LogInAsRoot,
        }
    }

    fn next_probe(&mut self) -> Call {
        let count = self.accounts.len();
        let number = self.random.random_range(count.saturating_sub(3)..count);
        let probe = Probe::ALL[self.random.random_range(0..Probe::ALL.len())];
        match &self.accounts[number].token {
            Some(token) if self.random.random_ratio(7, 8) => {
                Call::Probe { token: token.text.clone(), number, probe }
            }
            _ => Call::LogIn { number },
        }
    }

    fn send(&mut self, world: &mut World, call: Call) {
        let member = world.random_member();
        let Some(running) = &world.members[member].running else { return };
        let lives: Vec<u64> = world.members.iter().map(|member| member.life).collect();
        let expected = match &call {
            Call::Probe { number, .. } | Call::LogIn { number } => {
                self.accounts[*number].expected(&call, member, lives[member])
            }
            _ => Expected::default(),
        };
        let request = Some(call.request(&running.member, self.secrets.clone()));
        let gives_up_at = world.now() + TIMEOUT_MICROS;
        self.open.push(OpenCall { call, member, lives, expected, gives_up_at, request });
    }

    fn learn(
        &mut self,
        world: &mut World,
        open: &OpenCall,
        answer: Result<String, Status>,
    ) -> Result<(), Violation> {
        let code = answer.as_ref().map_or_else(Status::code, |_| Code::Ok);
        (open.member, code as i32).hash(&mut world.trace);
        // Each change that is sent again may have been applied already.
        let is_done = matches!(code, Code::Ok | Code::FailedPrecondition);
        match &open.call {
            Call::Enable { step } => {
                // After `auth enable` with an unknown outcome, the next one has no user.
                let is_enabled = *step + 1 == calls::ENABLE_STEPS && code == Code::InvalidArgument;
                self.enable_steps += usize::from(is_done || is_enabled);
                if self.enable_steps == calls::ENABLE_STEPS {
                    world.tally.count_fault("users");
                }
            }
            Call::LogInAsRoot => self.root_token = answer.ok().or(self.root_token.take()),
            Call::SetUp { .. } | Call::End { .. } if code == Code::Unauthenticated => {
                self.root_token = None;
            }
            Call::SetUp { number, .. } if code == Code::Ok => {
                self.accounts[*number].setup_steps += 1;
            }
            // The step may still be applied, also after a later one. So this account is left.
            Call::SetUp { .. } => self.accounts.push(Account::default()),
            Call::End { number, .. } if is_done => {
                self.accounts[*number].has_ended = true;
                self.accounts.push(Account::default());
            }
            Call::End { .. } => {}
            Call::LogIn { number } | Call::Probe { number, .. } => {
                let account = &mut self.accounts[*number];
                account.judge(open.expected, &answer, world.has_sent_snapshot).map_err(|why| {
                    format!("users: {} {why}: {:?}", member_no(open.member), open.call)
                })?;
                match (&open.call, answer) {
                    (Call::LogIn { .. }, Ok(text)) => {
                        account.token = Some(Token { text, lives: open.lives.clone() });
                    }
                    (_, Ok(_)) => world.tally.allowed_to_users += 1,
                    (_, Err(status)) if rules::is_refusal(&status) => {
                        world.tally.refused_to_users += 1;
                    }
                    (_, Err(_)) => {}
                }
            }
        }
        Ok(())
    }
}

//! Transcripts: `etcdctl` calls in order, and actions on the members in between.
//!
//! ```text
//!  # a comment
//!  put greeting hello              a call on all endpoints, in shell syntax
//!  < first line of its input       standard input of the call above
//!  [m2,m3] get greeting            a call on these endpoints only
//!  [sorted] endpoint health        lines are compared in any order
//!  [set] alarm list                lines are compared as a set, ignoring members and repetitions
//!  [status] endpoint status        only columns that are equal on both clusters
//!  [until space] put k{n} {64k}    repeat until the output contains `space`; compare only the last
//!  [retry unhealthy] member add    repeat while the output contains `unhealthy`
//!  [3.5] member list               only if the tested etcd has at least this version
//!  lease grant 60 => $lease        sets the variable `$lease` to the first id in the output
//!  ! 3.5.30 a reason               etcd before this version answers the call above differently
//!  ! always a reason               all tested versions of etcd answer it differently
//!  > first line of its output      the output that raft-node must give for such a call
//!  .tls  .mtls                     TLS, without or with client certificates; must come first
//!  .flags --quota-backend-bytes=1  flags for all members; must come first
//!  .use m1                         the following calls go to this member, unless they name others
//!  .watch w watch foo              a background call, named w
//!  .heard w 3                      compare the next three lines of the output of w
//!  .waits w                        compare whether w still runs
//!  .stop w                         end w with SIGTERM, and wait for it
//!  .crash m3  .start m3            kill or start a member; m4 and m5 join the cluster
//!  .pause m3  .resume m3           SIGSTOP and SIGCONT
//!  .await leader                   wait until a read succeeds
//!  .await started m4               wait until the member has published its name
//!  .await metric NAME 1            wait until this is the sum of a metric on the running members
//! ```
//!
//! `$m1` is the id of a member, `$client1` and `$peer1` are its URLs, `$clientport1` is its port,
//! `{n}` is the number of the
//! attempt, and `{64k}` a text of this length. `$files` is the directory with the
//! [`testkit::Certificates`] and the keys for tokens.

/// A parsed transcript.
#[derive(Debug, Default)]
pub(crate) struct Script {
    /// Flags for all members.
    pub(crate) flags: Vec<String>,
    pub(crate) tls: Option<Tls>,
    pub(crate) steps: Vec<Step>,
    /// Member of the last `.use`.
    used_member: Option<usize>,
}

/// The sides of a connection that have a certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Tls {
    MembersOnly,
    Mutual,
}

/// A known difference from etcd.
#[derive(Clone, Debug)]
pub(crate) struct Difference {
    /// A version of etcd that is known to answer as `raft-node` does, if there is one.
    pub(crate) equal_in: Option<String>,
    /// Expected output with `raft-node`.
    pub(crate) output: String,
}

#[derive(Debug)]
pub(crate) struct Step {
    /// Line number in the file, from 1.
    pub(crate) line: usize,
    pub(crate) action: Action,
}

#[derive(Debug)]
pub(crate) enum Action {
    Call(Call),
    Watch { name: String, call: Call },
    ReadOutput { name: String, lines: usize },
    Waits(String),
    Stop(String),
    Crash(usize),
    Start(usize),
    Pause(usize),
    Resume(usize),
    AwaitLeader,
    AwaitStarted(usize),
    AwaitMetric { name: String, sum: f64 },
}

/// One call of `etcdctl`.
#[derive(Debug, Default)]
pub(crate) struct Call {
    /// Text of the call in the file.
    pub(crate) text: String,
    pub(crate) words: Vec<String>,
    pub(crate) input: String,
    /// Numbers of the called members, from 1. Empty means all started members.
    pub(crate) members: Vec<usize>,
    /// Whether the lines of the output are compared in any order.
    pub(crate) sorted: bool,
    /// Whether the lines are compared as a set, without member names and repetitions.
    pub(crate) set: bool,
    /// Whether only the columns of `endpoint status` that must be equal are compared.
    pub(crate) status: bool,
    /// The call is repeated until its output contains this text.
    pub(crate) until: Option<String>,
    /// The call is repeated while its output contains this text.
    pub(crate) retry: Option<String>,
    /// Name of the variable that is set to the first id in the output.
    pub(crate) id_variable: Option<String>,
    /// Minimum version of etcd for this call.
    pub(crate) since: Option<String>,
    pub(crate) difference: Option<Difference>,
}

impl Script {
    /// Parses a transcript. The error contains the line number.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut script = Self::default();
        for (line, text) in (1..).zip(text.lines()) {
            script.parse_line(line, text).map_err(|wrong| format!("line {line}: {wrong}"))?;
        }
        Ok(script)
    }

    fn parse_line(&mut self, line: usize, text: &str) -> Result<(), String> {
        if text.is_empty() || text.starts_with('#') {
            return Ok(());
        }
        if text.starts_with(['<', '!', '>']) {
            let Some(Step { action: Action::Call(call) | Action::Watch { call, .. }, .. }) =
                self.steps.last_mut()
            else {
                return Err("this line needs a call above it".into());
            };
            return call.add_line(text);
        }
        let mut action = match text.strip_prefix('.') {
            None => Action::Call(Call::parse(text)?),
            Some(verb) => {
                let (verb, rest) = verb.split_once(' ').unwrap_or((verb, ""));
                match (verb, rest) {
                    ("flags", flags) if self.steps.is_empty() => {
                        self.flags.extend(flags.split(' ').map(str::to_owned));
                        return Ok(());
                    }
                    ("tls" | "mtls", "") if self.steps.is_empty() => {
                        self.tls = Some(if verb == "tls" { Tls::MembersOnly } else { Tls::Mutual });
                        return Ok(());
                    }
                    ("use", member) => {
                        self.used_member = Some(member_number(member)?);
                        return Ok(());
                    }
                    ("waits", name) => Action::Waits(name.into()),
                    ("stop", name) => Action::Stop(name.into()),
                    ("watch", rest) => {
                        let (name, call) =
                            rest.split_once(' ').ok_or("`.watch` needs a name and a call")?;
                        Action::Watch { name: name.into(), call: Call::parse(call)? }
                    }
                    ("heard", rest) => {
                        let (name, lines) =
                            rest.split_once(' ').ok_or("`.heard` needs a name and a number")?;
                        let lines = lines.parse().map_err(|_| "the number of lines is invalid")?;
                        Action::ReadOutput { name: name.into(), lines }
                    }
                    ("crash", member) => Action::Crash(member_number(member)?),
                    ("start", member) => Action::Start(member_number(member)?),
                    ("pause", member) => Action::Pause(member_number(member)?),
                    ("resume", member) => Action::Resume(member_number(member)?),
                    ("await", "leader") => Action::AwaitLeader,
                    ("await", rest) if rest.starts_with("metric ") => {
                        let [_, name, sum] = rest.split(' ').collect::<Vec<_>>()[..] else {
                            return Err("`.await metric` needs a name and a sum".to_owned());
                        };
                        let sum = sum.parse().map_err(|_| "the sum must be a number")?;
                        Action::AwaitMetric { name: name.to_owned(), sum }
                    }
                    ("await", rest) => {
                        let member = rest
                            .strip_prefix("started ")
                            .ok_or("`.await` needs `leader`, `started` or `metric`")?;
                        Action::AwaitStarted(member_number(member)?)
                    }
                    _ => return Err(format!("`.{verb}` is not known here")),
                }
            }
        };
        if let Action::Call(call) | Action::Watch { call, .. } = &mut action
            && call.members.is_empty()
        {
            call.members.extend(self.used_member);
        }
        self.steps.push(Step { line, action });
        Ok(())
    }
}

impl Call {
    /// Adds a line that begins with `<`, `!` or `>`.
    fn add_line(&mut self, line: &str) -> Result<(), String> {
        let (mark, text) = line.split_at(1);
        let text = text.strip_prefix(' ').unwrap_or(text);
        let lines = match mark {
            "<" => &mut self.input,
            ">" => {
                &mut self.difference.as_mut().ok_or("`>` needs a line with `!` above it")?.output
            }
            _ => {
                let (version, _reason) =
                    text.split_once(' ').ok_or("`!` needs a version and a reason")?;
                self.difference = Some(Difference {
                    equal_in: (version != "always").then(|| version.to_owned()),
                    output: String::new(),
                });
                return Ok(());
            }
        };
        lines.extend([text, "\n"]);
        Ok(())
    }

    fn parse(text: &str) -> Result<Self, String> {
        let mut call = Self { text: text.to_owned(), ..Self::default() };
        let mut rest = text;
        while let Some((option, after)) = rest.strip_prefix('[').and_then(|t| t.split_once("] ")) {
            rest = after;
            match option.split_once(' ').unwrap_or((option, "")) {
                ("sorted", "") => call.sorted = true,
                ("set", "") => call.set = true,
                ("status", "") => call.status = true,
                ("until", text) => call.until = Some(text.to_owned()),
                ("retry", text) => call.retry = Some(text.to_owned()),
                (version, "") if version.starts_with("3.") => call.since = Some(version.to_owned()),
                (members, "") => {
                    call.members =
                        members.split(',').map(member_number).collect::<Result<_, _>>()?;
                }
                _ => return Err(format!("`[{option}]` is not known here")),
            }
        }
        if let Some((before, name)) = rest.split_once(" => $") {
            call.id_variable = Some(name.to_owned());
            rest = before;
        }
        call.words = shlex::split(rest).ok_or("a quotation mark is missing")?;
        Ok(call)
    }
}

/// Parses a member name, for example `m3` as 3.
fn member_number(member: &str) -> Result<usize, String> {
    member
        .strip_prefix('m')
        .and_then(|number| number.parse().ok())
        .filter(|number| (1..=testkit::MAX_MEMBERS).contains(number))
        .ok_or_else(|| format!("`{member}` is not a member"))
}

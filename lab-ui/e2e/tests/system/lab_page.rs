//! Operates the page as a user does, and reads members, links and buttons from its attributes.
//!
//! | element | selector | state |
//! |---|---|---|
//! | a member | `#members tr[data-member="m1"]` | `data-role`, and its process in words |
//! | a member in the picture | `.server[data-place="m1"] > .face` | classes such as `is-leader` |
//! | a move in its menu | `.possible [data-move="Crash m1"]` | |
//! | the selected member | `.chip[data-member="m1"]`, among the controls | `aria-checked` |
//! | an action | `button[data-action="Crash"]`, among the controls | `aria-disabled` |
//! | a tab of the action panel | `button[data-action-group="Members"]` | `aria-pressed` |
//! | the last refusal | `#refused` | the reason |
//! | the quorum | `#quorum` | `data-voters`, `data-needed`, `data-learners` |
//! | a link's button | `button[data-link="m1>m2"]`, among the details | open, cut, slow |
//! | the workload switch | `#workload` | checked |
//! | message counters | `#tape` | `data-drawn`, `-counted`, `-unsent`, `-lost`, `-sent` |
//! | the last pause without an acknowledged write | `#tape` | `data-gap-millis` |
//!
//! Error texts complete the sentence "failed to …".

use anyhow::{Context as _, Result};
use serde_json::Value;
pub(crate) use testkit::TIMEOUT;

use crate::browser::{Appearance, Chromium, Tab};
use crate::environment::Environment;
use crate::lab::Lab;
use crate::learner::{Input, Learner, face};

/// The members in the page's table: name, role, process (up, paused, down, planned).
const MEMBERS: &str = "[...document.querySelectorAll('#members tr[data-member]')].map(row => ({ \
     name: row.dataset.member, role: row.dataset.role, \
     process: (words => words.startsWith('up') ? 'up' : words.startsWith('paused') ? 'paused' : \
     words.startsWith('not started') ? 'planned' : 'down')(row.cells[3].textContent) }))";

/// The links in the page's table.
const LINKS: &str = "[...document.querySelectorAll('button[data-link]')].map(link => ({ \
     name: link.dataset.link, condition: link.textContent.trim() }))";

/// The quorum in the page's meter.
const QUORUM: &str = "(({ voters, needed, learners }) => [voters, needed, learners].join())\
     (document.querySelector('#quorum').dataset)";

/// A lab, a browser, and the page in it.
pub(crate) struct LabPage {
    pub(crate) lab: Lab,
    pub(crate) chromium: Chromium,
    pub(crate) tab: Tab,
}

impl LabPage {
    /// Starts a lab, opens its page, and waits until one leader and two followers are shown.
    pub(crate) async fn open(environment: &Environment, arguments: &[&str]) -> Result<Self> {
        let lab_page = Self::open_page(environment, arguments).await?;
        lab_page.wait_for_roles(1, 2).await?;
        Ok(lab_page)
    }

    /// Starts a lab, opens its page, and waits until the page is ready.
    pub(crate) async fn open_page(environment: &Environment, arguments: &[&str]) -> Result<Self> {
        let lab_page = Self::start(environment, arguments).await?;
        // Without `lab`, a lab that performs no scenario shows the start page.
        let has_scenario = arguments.iter().any(|word| ["--lesson", "--drill"].contains(word));
        lab_page.load(if has_scenario { "" } else { "&lab" }).await?;
        Ok(lab_page)
    }

    /// Starts a lab and a browser with an empty tab.
    pub(crate) async fn start(environment: &Environment, arguments: &[&str]) -> Result<Self> {
        Self::start_with(environment, Lab::start(&environment.program, arguments)).await
    }

    /// Starts a browser with an empty tab, and then this lab.
    pub(crate) async fn start_with(
        environment: &Environment,
        lab: impl Future<Output = Result<Lab>>,
    ) -> Result<Self> {
        // The browser starts first, because a lab skips its questions if no page connects in time.
        let mut chromium = Chromium::start(&environment.chromium).await?;
        let tab = chromium.tab().await?;
        tab.set_appearance(Appearance::DESKTOP).await?;
        Ok(Self { lab: lab.await?, chromium, tab })
    }

    /// Opens the lab's address with this ending, and waits until the page is ready.
    pub(crate) async fn load(&self, ending: &str) -> Result<()> {
        self.tab.open(&format!("{}{ending}", self.lab.url)).await?;
        self.wait_for_page().await
    }

    /// Waits until the page is ready and shows one leader and two followers.
    pub(crate) async fn wait_until_ready(&self) -> Result<()> {
        self.wait_for_page().await?;
        self.wait_for_roles(1, 2).await
    }

    /// Waits until the page is ready.
    async fn wait_for_page(&self) -> Result<()> {
        let ready = "'ready' in document.documentElement.dataset";
        let body = "document.body ? document.body.innerText.slice(0, 300) : ''";
        self.tab.wait("the page runs", ready, body, TIMEOUT).await?;
        Ok(())
    }

    /// Waits until this number of leaders and followers with running processes are shown.
    pub(crate) async fn wait_for_roles(&self, leaders: usize, followers: usize) -> Result<()> {
        let condition = format!(
            "(members => ['leader', 'follower'].map(role => members.filter(member => \
             member.process === 'up' && member.role === role).length).join() === \
             '{leaders},{followers}')({MEMBERS})"
        );
        let what = format!("{leaders} leader and {followers} followers are shown");
        self.tab.wait(&what, &condition, &rows_as_text(MEMBERS), TIMEOUT).await?;
        Ok(())
    }

    /// Waits until a member is shown as leader, and returns its name, such as `m2`.
    pub(crate) async fn leader(&self) -> Result<String> {
        self.wait_for_other_leader("").await
    }

    /// Waits until a member other than `old` is shown as leader.
    pub(crate) async fn wait_for_other_leader(&self, old: &str) -> Result<String> {
        let condition = format!("(window.shownLeader = {}) !== ''", leader_other_than(old));
        let what = format!("a leader other than {old} is shown");
        self.tab.wait(&what, &condition, &rows_as_text(MEMBERS), TIMEOUT).await?;
        self.tab.text("window.shownLeader").await
    }

    /// An expression for the role that the page shows for a member.
    pub(crate) fn role_of(member: &str) -> String {
        format!("{MEMBERS}.find(member => member.name === '{member}').role")
    }

    /// Waits until a member's button is visible in the picture. Returns its selector.
    pub(crate) async fn visible_button(&self, member: &str) -> Result<String> {
        let button = face(member);
        let visibility =
            format!("getComputedStyle(document.querySelector(\"{button}\")).visibility");
        let is_visible = format!("{visibility} === 'visible'");
        self.tab
            .wait(&format!("{member}'s button is placed"), &is_visible, &visibility, TIMEOUT)
            .await?;
        Ok(button)
    }

    /// Selects a member among the controls, and checks that only this one is selected.
    pub(crate) async fn select_member(&self, member: &str) -> Result<()> {
        open_controls(&self.tab).await?;
        let chip = format!(".chip[data-member='{member}']");
        Learner { tab: &self.tab, input: Input::Pointer }.activate(&chip).await?;
        self.wait_until_selected(member).await
    }

    /// Waits until only this member is selected.
    pub(crate) async fn wait_until_selected(&self, member: &str) -> Result<()> {
        let pressed = "[...document.querySelectorAll(\".chip[aria-checked='true']\")]\
                       .map(button => button.dataset.member).join()";
        let condition = format!("{pressed} === '{member}'");
        self.tab.wait(&format!("only {member} is selected"), &condition, pressed, TIMEOUT).await?;
        Ok(())
    }

    /// Selects a member, waits until an action on it is enabled, and clicks the action.
    pub(crate) async fn act_on_member(&self, member: &str, action: &str) -> Result<()> {
        self.select_member(member).await?;
        self.wait_enabled(action).await?;
        self.tab.click(&enabled_button(action)).await
    }

    /// Waits until an action is enabled for the selected member.
    pub(crate) async fn wait_enabled(&self, action: &str) -> Result<()> {
        let condition = format!("document.querySelector(\"{}\") !== null", enabled_button(action));
        let why = "document.querySelector('#why')?.textContent ?? ''";
        self.tab.wait(&format!("`{action}` is possible"), &condition, why, TIMEOUT).await?;
        Ok(())
    }

    /// Waits until a member's process is shown in this state.
    pub(crate) async fn wait_for_process(&self, member: &str, process: &str) -> Result<()> {
        let condition = format!(
            "{MEMBERS}.some(member => member.name === '{member}' && member.process === '{process}')"
        );
        let what = format!("{member} is shown {process}");
        self.tab.wait(&what, &condition, &rows_as_text(MEMBERS), TIMEOUT).await?;
        Ok(())
    }

    /// Opens the panel with the membership actions.
    pub(crate) async fn show_membership_actions(&self) -> Result<()> {
        open_controls(&self.tab).await?;
        self.tab.click("button[data-action-group='Members']").await?;
        let shown = "document.querySelector(\"button[data-action='Promote']\") !== null";
        self.tab.wait("the panel shows the membership actions", shown, "''", TIMEOUT).await?;
        Ok(())
    }

    /// Waits until an action is enabled, and clicks it.
    pub(crate) async fn click_action(&self, action: &str) -> Result<()> {
        self.wait_enabled(action).await?;
        self.tab.click(&enabled_button(action)).await
    }

    /// The numbers of voters, needed votes and learners that the meter shows.
    pub(crate) async fn quorum(&self) -> Result<String> {
        self.tab.text(QUORUM).await
    }

    /// Waits until the meter shows these numbers of voters, needed votes and learners.
    pub(crate) async fn wait_for_quorum(&self, wanted: &str) -> Result<()> {
        let condition = format!("{QUORUM} === '{wanted}'");
        let what = format!("the quorum is {wanted} (voters, needed, learners)");
        self.tab.wait(&what, &condition, QUORUM, TIMEOUT).await?;
        Ok(())
    }

    /// Waits until a member is shown in this role.
    pub(crate) async fn wait_for_role(&self, member: &str, role: &str) -> Result<()> {
        let condition = format!(
            "{MEMBERS}.some(member => member.name === '{member}' && member.role === '{role}')"
        );
        let what = format!("{member} is shown as {role}");
        self.tab.wait(&what, &condition, &rows_as_text(MEMBERS), TIMEOUT).await?;
        Ok(())
    }

    /// Opens the table of links.
    pub(crate) async fn show_links(&self) -> Result<()> {
        open_details(&self.tab).await?;
        if self.tab.value("document.querySelector('details.links').open").await?
            != Value::Bool(true)
        {
            self.tab.click("details.links > summary").await?;
        }
        let open = "document.querySelector('details.links').open";
        self.tab.wait("the table of links is open", open, open, TIMEOUT).await?;
        Ok(())
    }

    /// Clicks a link in the table: cuts it when it is open, heals it when it is not.
    pub(crate) async fn toggle_link(&self, link: &str) -> Result<()> {
        self.show_links().await?;
        self.tab.click(&format!("button[data-link='{link}']")).await
    }

    /// Waits until a link is shown in this condition.
    pub(crate) async fn wait_for_link(&self, link: &str, wanted: &str) -> Result<()> {
        let condition = format!(
            "{LINKS}.some(link => link.name === '{link}' && link.condition === '{wanted}')"
        );
        let what = format!("the link {link} is shown {wanted}");
        self.tab.wait(&what, &condition, &rows_as_text(LINKS), TIMEOUT).await?;
        Ok(())
    }

    /// Waits until exactly this number of links are shown as cut.
    pub(crate) async fn wait_for_cuts(&self, wanted: usize) -> Result<()> {
        let condition =
            format!("{LINKS}.filter(link => link.condition === 'cut').length === {wanted}");
        let what = format!("{wanted} links are shown cut");
        self.tab.wait(&what, &condition, &rows_as_text(LINKS), TIMEOUT).await?;
        Ok(())
    }

    /// Turns the default workload on if it is off.
    pub(crate) async fn start_workload(&self) -> Result<()> {
        let on = "document.querySelector('#workload').checked";
        if self.tab.value(on).await? != Value::Bool(true) {
            open_controls(&self.tab).await?;
            self.tab.click("#workload").await?;
        }
        self.tab.wait("the workload runs", on, on, TIMEOUT).await?;
        Ok(())
    }

    /// Sends a GET request to the lab's API with the page's own cookie, and returns the answer.
    pub(crate) async fn get_text(&self, path: &str) -> Result<String> {
        self.tab
            .text(&format!(
                "fetch('{path}').then(answer => answer.ok ? answer.text() : \
                 Promise.reject(new Error('{path}: ' + answer.status)))"
            ))
            .await
            .with_context(|| format!("read {path}"))
    }

    /// Like [`LabPage::get_text`], and parses the answer as JSON.
    pub(crate) async fn get_json(&self, path: &str) -> Result<Value> {
        let text = self.get_text(path).await?;
        serde_json::from_str(&text).with_context(|| format!("read {path} as JSON"))
    }

    /// Checks that the console has no errors, then closes the browser and the lab.
    pub(crate) async fn end(self) -> Result<()> {
        self.tab.ensure_no_console_errors()?;
        self.chromium.close().await?;
        self.lab.end().await
    }
}

/// Waits until the page has an element.
pub(crate) async fn wait_for(tab: &Tab, selector: &str) -> Result<()> {
    let exists = format!("document.querySelector({selector:?}) !== null");
    tab.wait(
        &format!("`{selector}` is shown"),
        &exists,
        "document.body?.innerText.slice(0, 500)",
        TIMEOUT * 2,
    )
    .await
    .map(drop)
}

/// Opens the drawer with all controls, unless it is open.
pub(crate) async fn open_controls(tab: &Tab) -> Result<()> {
    set_drawer(tab, "#open-controls", true).await
}

/// Opens the drawer with the inspector, the links and the counters, unless it is open.
pub(crate) async fn open_details(tab: &Tab) -> Result<()> {
    set_drawer(tab, ".drawer-button", true).await
}

/// Closes the drawer of [`open_details`], unless it is closed.
pub(crate) async fn close_details(tab: &Tab) -> Result<()> {
    set_drawer(tab, ".drawer-button", false).await
}

/// Closes both drawers.
pub(crate) async fn close_drawers(tab: &Tab) -> Result<()> {
    close_details(tab).await?;
    set_drawer(tab, "#open-controls", false).await
}

async fn set_drawer(tab: &Tab, button: &str, open: bool) -> Result<()> {
    let state = format!("document.querySelector('{button}')?.ariaExpanded");
    tab.wait(&format!("`{button}` is shown"), &format!("!!{state}"), &state, TIMEOUT).await?;
    if tab.text(&state).await? != open.to_string() {
        tab.click(button).await?;
    }
    let is_set = format!("{state} === '{open}'");
    tab.wait(&format!("`{button}` has moved its drawer"), &is_set, &state, TIMEOUT).await.map(drop)
}

/// An expression for the name of the first leader that is not `old`; empty if there is none.
fn leader_other_than(old: &str) -> String {
    format!(
        "({MEMBERS}.find(member => member.process === 'up' && member.role === 'leader' && \
         member.name !== '{old}')?.name ?? '')"
    )
}

/// The selector of an action that is enabled.
fn enabled_button(action: &str) -> String {
    format!("button[data-action='{action}'][aria-disabled='false']")
}

/// An expression that formats a list of the page as text.
fn rows_as_text(list: &str) -> String {
    format!("{list}.map(row => Object.values(row).join(' ')).join(', ')")
}

//! Changes the run that the page shows, and saves it: recordings, run files and twins.

use std::rc::Rc;

use lab_protocol::state::{ClientFrame, OpenedRun, RunHead, write_run};
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::spawn_local;
use yew::Context;

use super::{App, Msg};
use crate::{
    feed::{Feed, has_no_server, page_millis},
    files,
    model::{Connection, fragment, wording},
};

/// The URL of the recording that `raft-lab replay` shows.
const REPLAY_URL: &str = "/api/recording";

/// The run that the page opens or has opened.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunSource {
    /// A file of the browser, or a URL.
    place: JsValue,
    /// Its name in messages.
    name: String,
    /// The page's fragment, if it names this run.
    link: Option<String>,
}

/// An action that needs the address of a simulated lab.
#[derive(Clone, Copy, Debug)]
pub(super) enum AfterAddress {
    Save,
    /// Start again with this value of `twin`.
    SetTwin(&'static str),
}

impl App {
    /// Opens the file that the address names, or else connects to the lab.
    pub(super) fn open_first_run(&mut self, ctx: &Context<Self>, hash: String) {
        // The start page calls its cluster real and live, so it takes no file.
        if !ctx.props().is_hero {
            let link = ctx.link().clone();
            files::listen(move |place, name| {
                link.send_message(Msg::Open(RunSource { place, name, link: None }));
            });
        }
        if let Some(url) = fragment::url_to_open(&hash) {
            // Decode the URL only if it is percent-encoded as a whole. Such a URL has no slash.
            let decoded = js_sys::decode_uri_component(&url).ok().filter(|_| !url.contains('/'));
            let name = decoded.map_or(url, String::from);
            self.store.borrow_mut().connection = Connection::NoRun;
            return self.open(ctx, RunSource { place: (&name).into(), name, link: Some(hash) });
        }
        let link = ctx.link().clone();
        let source = RunSource {
            place: REPLAY_URL.into(),
            name: "the recording".to_owned(),
            link: Some(hash),
        };
        let tick = link.callback(|()| Msg::Tick);
        let on_fault = Rc::new(move || tick.emit(()));
        let on_replay = move || link.send_message(Msg::Open(source.clone()));
        self.feed = Some(Feed::start(Rc::clone(&self.store), Rc::new(on_replay), on_fault));
    }

    /// Begins to read a run. The page shows its present run until the new one is complete.
    pub(super) fn open(&mut self, ctx: &Context<Self>, source: RunSource) {
        self.sharing = false;
        self.store.borrow_mut().set_notice(format!("Opening {} …", source.name));
        self.opening = Some(source.clone());
        let link = ctx.link().clone();
        spawn_local(async move {
            let result = files::read(&source.place).await.map(Box::new);
            link.send_message(Msg::Opened(source, result));
        });
    }

    /// Shows a run that was read, or the reason why it cannot be read.
    pub(super) fn show_run(&mut self, source: RunSource, result: Result<Box<OpenedRun>, String>) {
        // The user may have chosen another file in the meantime.
        if self.opening.take_if(|opening| *opening == source).is_none() {
            return;
        }
        let run = match result {
            Ok(run) => run,
            Err(why) => {
                let text = format!("Cannot open {}. {why}", source.name);
                return self.store.borrow_mut().set_notice(text);
            }
        };
        if let Some(feed) = self.feed.take() {
            feed.stop();
        }
        let end_micros = run.end_micros();
        let at = source.link.as_ref().and_then(|link| fragment::value(link, "at"));
        let linked = at.and_then(|at| at.parse().ok()).filter(|at| *at <= end_micros);
        let at_micros = linked.unwrap_or(run.head.at_micros);
        self.store.borrow_mut().open(*run);
        if let (Some(at), None) = (at, linked) {
            let text = format!("`at` must be from 0 to {end_micros} microseconds, not `{at}`.");
            self.store.borrow_mut().set_notice(text);
        }
        (self.summary, self.inside, self.after_address) = Default::default();
        self.source = Some(source);
        self.tape_choices.borrow_mut().tape_until = None;
        self.show_moment(at_micros, 0);
    }

    /// Returns whether the page can leave a file and show a lab.
    pub(super) fn can_close_file(&self) -> bool {
        match &self.source {
            Some(source) => source.place != REPLAY_URL,
            None => self.feed.is_none() && self.summary.connection == Connection::NoRun,
        }
    }

    /// Returns the fragment that opens the shown file at a moment, if the file has a URL.
    pub(super) fn link_to_file(&self, at_micros: u64) -> Option<String> {
        let link = self.source.as_ref()?.link.as_ref()?;
        fragment::value(link, "open").map(|_| fragment::with(link, "at", &at_micros.to_string()))
    }

    /// Returns the fragment of a simulated lab that repeats the shown file up to the shown moment.
    /// The fragment contains the trace hash, so another version can report that its run differs.
    pub(super) fn fragment_to_go_on(&self) -> Option<String> {
        let store = self.store.borrow();
        let (head, at_micros) = (&store.playback.as_ref()?.head, store.moment.as_ref()?.at_micros);
        let trace = head.traces.get((at_micros / 1_000_000) as usize).or(head.traces.last())?;
        let moved = fragment::with(&head.fragment, "at", &at_micros.to_string());
        has_no_server().then(|| fragment::with(&moved, "trace", &format!("{trace:08x}")))
    }

    /// Requests the address of the shown moment; [`Self::use_address`] then performs the action.
    pub(super) fn request_address(&mut self, action: AfterAddress) {
        let mut store = self.store.borrow_mut();
        if let (Some(feed), Some(_)) = (&self.feed, store.pace) {
            let at_micros = store.moment.as_ref().map_or(u64::MAX, |moment| moment.at_micros);
            store.address = None;
            feed.send(&ClientFrame::Share { at_micros });
        }
        self.after_address = Some(action);
    }

    /// Performs the action of `request_address`. With a simulated lab, it does nothing until the
    /// address has arrived. Other runs have no address, so the action is performed at once.
    pub(super) fn use_address(&mut self) {
        let store = self.store.borrow();
        let waits = self.feed.is_some() && store.pace.is_some() && store.address.is_none();
        let Some(action) = self.after_address.take_if(|_| !waits) else { return };
        let Some(state) = &store.state else { return };
        let shown = store.shown_times(page_millis()).0;
        let (at_micros, fragment) = store.address.clone().unwrap_or((shown, String::new()));
        let head = match (action, &store.playback) {
            (AfterAddress::SetTwin(twin), _) => {
                return start_again(&fragment::with(&fragment, "twin", twin));
            }
            (AfterAddress::Save, Some(playback)) => {
                RunHead { at_micros: shown, ..playback.head.clone() }
            }
            (AfterAddress::Save, None) => {
                let name = fragment::value(&fragment, "scenario").unwrap_or(&state.run).to_owned();
                RunHead { name, at_micros, fragment, traces: store.traces.clone() }
            }
        };
        let (name, at) = (format!("{}.raftrun", head.name), wording::moment(head.at_micros));
        let (bytes, store) = (write_run(head, &store.past), Rc::clone(&self.store));
        spawn_local(async move {
            let size = files::save(&name, &bytes).await;
            let mut store = store.borrow_mut();
            store.version += 1;
            store.saved = match size {
                Some(size) => format!("{name} has {} and opens at {at}.", wording::bytes(size)),
                None => "This browser cannot compress the file. Use a newer one.".to_owned(),
            };
        });
    }
}

/// Loads the page again with another fragment.
pub(super) fn start_again(fragment: &str) {
    let Some(window) = web_sys::window() else { return };
    let Ok(history) = window.history() else { return };
    // Both calls fail only while the window closes.
    history.push_state_with_url(&JsValue::NULL, "", Some(&format!("#{fragment}"))).ok();
    window.location().reload().ok();
}

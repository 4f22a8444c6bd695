//! Opens and saves run files. `files.js` has the browser's side: streams, gzip and downloads.

use std::cell::RefCell;
use std::rc::Rc;

use js_sys::Promise;
use lab_protocol::state::{OpenedRun, RunReader};
use wasm_bindgen::prelude::{Closure, JsValue, wasm_bindgen};
use wasm_bindgen_futures::JsFuture;

#[wasm_bindgen(module = "/src/files.js")]
extern "C" {
    #[wasm_bindgen(js_name = readPieces)]
    fn read_pieces(source: &JsValue, receive: &JsValue) -> Promise;

    #[wasm_bindgen(js_name = saveCompressed)]
    fn save_compressed(name: &str, bytes: &[u8]) -> Promise;

    #[wasm_bindgen(js_name = listenForFiles)]
    fn listen_for_files(open: &JsValue);

    /// Ends the calls of [`listen`].
    #[wasm_bindgen(js_name = stopListening)]
    pub fn stop_listening();
}

/// Reads a run from a file of the browser or from a URL.
///
/// # Errors
/// A text for the user that says what is wrong and what to do.
pub async fn read(source: &JsValue) -> Result<OpenedRun, String> {
    let reading = Rc::new(RefCell::new((RunReader::default(), Ok(()))));
    let shared = Rc::clone(&reading);
    let receive = Closure::<dyn FnMut(Vec<u8>) -> bool>::new(move |bytes: Vec<u8>| {
        let (reader, result) = &mut *shared.borrow_mut();
        *result = reader.push(&bytes);
        result.is_ok()
    });
    let read = JsFuture::from(read_pieces(source, receive.as_ref())).await;
    read.map_err(|why| why.as_string().unwrap_or_default())?;
    let (reader, result) = reading.replace((RunReader::default(), Ok(())));
    result.and_then(|()| reader.finish()).map_err(|error| error.to_string())
}

/// Saves bytes as a compressed download. Returns its size, or `None` if the browser has failed.
pub async fn save(name: &str, bytes: &[u8]) -> Option<u64> {
    let size = JsFuture::from(save_compressed(name, bytes)).await.ok()?;
    Some(size.as_f64()? as u64)
}

/// Calls `open` with each file that the user drops or chooses, and with its name.
pub fn listen(open: impl FnMut(JsValue, String) + 'static) {
    listen_for_files(&Closure::<dyn FnMut(JsValue, String)>::new(open).into_js_value());
}

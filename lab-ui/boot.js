// Starts the page. Theme and text size are set before the first paint. The attribute `data-ready`
// says that the page runs, and `data-broken` says that it could not start.
const root = document.documentElement;
try {
  const theme = localStorage.getItem("raftlab.theme");
  if (theme === "light" || theme === "dark") root.dataset.theme = theme;
  const text = localStorage.getItem("raftlab.text");
  if (text === "large" || text === "projector") root.dataset.text = text;
  if (localStorage.getItem("raftlab.slow-motion") === "asked") root.dataset.slowMotion = "asked";
} catch {
  // If the browser forbids the storage, the system's theme is used.
}
// The fragment of the address names the run, so a new fragment starts the page again. Once the page
// runs, `start.rs` replaces this handler.
onhashchange = () => location.reload();
try {
  const { default: init } = await import("./lab-ui.js");
  await init({ module_or_path: new URL("./lab-ui_bg.wasm", import.meta.url) });
  root.dataset.ready = "";
} catch (error) {
  root.dataset.broken = "";
  const words = document.createElement("p");
  words.className = "boot-failed";
  words.textContent = `The page could not start: ${error}. Check your connection, and reload it.`;
  document.body.append(words);
}

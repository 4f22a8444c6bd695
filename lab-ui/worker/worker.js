// The Web Worker of a page without a server: it runs the simulated lab, and passes frames between
// the lab and the page. The worker's name is the fragment of the page's address.
import { Copies, restore } from "./copies.js";

// Time between two batches of events, as on the lab's websocket.
const BATCH_MILLIS = 33;

// Longest time that is caught up at once, such as after a sleep of the machine.
const CATCH_UP_MILLIS = 250;

// Real time that is simulated at once.
const PART_MICROS = 2000;

// Events between two copies of the memory. A new branch simulates at most this many again.
const COPY_EVENTS = 80000;

// Limits of the running lab, and of all its copies together.
const MAX_LAB_MIB = 512;
const MAX_COPIES_MIB = 384;
const MIB = 1024 * 1024;

// A scenario needs its file and the larger program. The lab reports a missing file.
const scenarioName = self.name.match(/(?:^|[#&;])scenario=([\w-]+)(?:\.toml)?(?:&|$)/i)?.[1];
const scenario = scenarioName && fetch(`scenarios/${scenarioName}.json`).then((file) => file.text()).catch(() => "");
const program = scenarioName ? "scenario-worker" : "lab-worker";
const wasm = fetch(`${program}_bg.wasm`);
const lab = await import(`./${program}.js`);
await lab.default({ module_or_path: wasm });
lab.start(self.name, crypto.getRandomValues(new Uint32Array(1))[0], await scenario);

const copies = new Copies(MAX_COPIES_MIB * MIB);
let eventsAtCopy = 0;

// After the start, `initSync` only returns the exports of the current instance.
const memory = () => lab.initSync().memory;

function send() {
  for (let frame = lab.next_frame(); frame !== undefined; frame = lab.next_frame()) {
    postMessage(frame.buffer, [frame.buffer]);
  }
}

function saveCopy() {
  copies.save(memory(), lab.position());
  eventsAtCopy = lab.event_count();
}

// Replaces the lab by the copy that is nearest to the target of the seek, if there is one. The
// branch that the lab leaves gets no additional copy: each new copy can displace several old ones.
async function restoreNearestCopy() {
  const distances = copies.all.map((copy) => lab.micros_to_seek(copy.position));
  const shortest = Math.min(...distances);
  const nearest = copies.all[distances.indexOf(shortest)];
  if (shortest >= lab.micros_to_seek(lab.position())) return;
  const controls = lab.controls();
  // A WebAssembly memory cannot shrink, so the copy needs a new instance.
  lab.__wbg_reset_state();
  await restore(nearest, memory());
  lab.set_controls(controls);
  eventsAtCopy = lab.event_count();
}

async function receive(frame) {
  const wasSeeking = lab.is_seeking();
  lab.receive(frame);
  send();
  if (lab.is_seeking() && !wasSeeking) await restoreNearestCopy();
}

// Runs tasks one after the other, because the lab must not run while its memory is restored.
let newestTask = Promise.resolve();
function enqueue(task) {
  newestTask = newestTask.then(task).catch(reportError);
}

let last = performance.now();
async function runBatch() {
  const began = performance.now();
  let micros = Math.round(Math.min(began - last, CATCH_UP_MILLIS) * 1000);
  last = began;
  if (memory().buffer.byteLength > MAX_LAB_MIB * MIB) {
    lab.halt(`The simulated members need more than ${MAX_LAB_MIB} MiB of memory, so the lab has stopped. Reload the page to start a new one.`);
  }
  // Small parts: if the members need longer than the page's speed allows, the rest is left out, so
  // that commands are still answered at once.
  while ((micros > 0 || lab.is_seeking()) && performance.now() - began < BATCH_MILLIS) {
    const part = Math.min(PART_MICROS, micros);
    lab.run_for(part);
    micros -= part;
  }
  send();
  if (!lab.is_seeking()) {
    if (Math.abs(lab.event_count() - eventsAtCopy) > COPY_EVENTS) saveCopy();
    await copies.compressMore();
  }
  setTimeout(enqueue, began + BATCH_MILLIS - performance.now(), runBatch);
}

onmessage = (message) => enqueue(() => receive(new Uint8Array(message.data)));
enqueue(runBatch);

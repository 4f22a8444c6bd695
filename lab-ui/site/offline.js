// The service worker: it keeps a copy of all files, and uses it when the server does not answer.
// `cargo site` puts the constants VERSION and FILES before this text.
//
// The server is asked first, so a visitor with a network gets the newest version at once. The copy
// of a new version replaces the old one only when it is complete.

// Time limit for the beginning of the server's response.
const TIMEOUT_MILLIS = 3000;

// After a timeout, the server is not asked for this long. So a page does not wait again for each of
// its files.
const RETRY_MILLIS = 10000;

// The cache's name contains the scope, because other folders of the same server can have caches of
// their own.
const PREFIX = `raftlab ${registration.scope} `;
const CACHE = PREFIX + VERSION;
const URLS = new Set(FILES.map((file) => new URL(file, registration.scope).href));

let retryAt = 0;

async function copyFiles() {
  const cache = await caches.open(CACHE);
  await cache.addAll([...URLS].map((url) => new Request(url, { cache: "no-cache" })));
  await skipWaiting();
}

async function deleteOldCopies() {
  const old = (await caches.keys()).filter((name) => name.startsWith(PREFIX) && name !== CACHE);
  await Promise.all(old.map((name) => caches.delete(name)));
  await clients.claim();
}

// Returns the server's response, or nothing.
function askServer(request) {
  return new Promise((resolve) => {
    const timer = setTimeout(() => {
      retryAt = performance.now() + RETRY_MILLIS;
      resolve();
    }, TIMEOUT_MILLIS);
    fetch(request, { cache: "no-cache" })
      .then(resolve, () => resolve())
      .finally(() => clearTimeout(timer));
  });
}

async function respond(request, url) {
  const response = performance.now() >= retryAt && (await askServer(request));
  if (response && response.status < 500) return response;
  const copy = await caches.match(url, { cacheName: CACHE, ignoreVary: true });
  // A new response, because a browser refuses a stored page that came through a redirect.
  return copy ? new Response(copy.body, copy) : fetch(request);
}

addEventListener("install", (event) => event.waitUntil(copyFiles()));
addEventListener("activate", (event) => event.waitUntil(deleteOldCopies()));
addEventListener("fetch", (event) => {
  const url = event.request.url.split(/[?#]/)[0].replace(/\/$/, "/index.html");
  if (event.request.method === "GET" && URLS.has(url)) event.respondWith(respond(event.request, url));
});

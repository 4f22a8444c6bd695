// Tests the page's catalog with entries of its own. Its value is the list of failed cases.
(async () => {
  const { Catalog } = await import(new URL("language/catalog.js", document.baseURI));
  const missing = new Set();
  const entries = {
    "Go on": "Weiter",
    "leader": "Leader",
    "it is down": "es läuft nicht",
    "You": "Sie",
    "The lab": "das Labor",
    "healed": "repariert",
    "{a} and {b}": "{a} und {b}",
    "{member} leads": "{member} führt",
    "{member} leads in term {term}.": "In Term {term} führt {member}.",
    "m9 leads in term 9.": "Neun.",
    "Not done: {why}.": "Nicht ausgeführt: {why}.",
    "Newest entry: {0}": "Neuester Eintrag: {0}",
    "{by} restarted {member}:": "{member} wurde durch {by} neu gestartet:",
    "crashed": "abgestürzt",
    "{by} crashed {member}": "Absturz durch {by}: {member}",
    "{text}{title}. It is gone.{after}": "{text}{title}. Es ist weg.{after}",
    "use {member}": "{member} nutzen",
    "get {key}": "get {key!}",
    "there is no `{name}`": "`{name}` fehlt",
    "{count} command{plural}": "Befehle: {count}{plural-}",
    "One. Two.": "Eins und zwei.",
    "No write for {gap}.": "Seit {gap} nichts.",
    "{by} {verb} the link.": "Durch {by} {verb}.",
    "{text}{title}. It stops.": "{text}{title}. Es stoppt.",
    "the leader of term {term}": "der Leader von Term {term}",
    "{acked of few} are acknowledged.": "{acked of few} sind bestätigt.",
  };
  const catalog = new Catalog(Object.entries(entries), "de", missing);
  const cases = [
    ["  Go on ", "  Weiter "],
    ["Go on\nleader", "Weiter\nLeader"],
    ["m9 leads in term 9.", "Neun."],
    ["m1 leads in term 3.", "In Term 3 führt m1."],
    ["3 are acknowledged.", "3 sind bestätigt."],
    // Values are translated, except users' words and code.
    ["Not done: it is down.", "Nicht ausgeführt: es läuft nicht."],
    ["get leader", "get leader"],
    ["get 1.5 s", "get 1.5 s"],
    ["get $& {key}", "get $& {key}"],
    ["there is no `leader`", "`leader` fehlt"],
    ["Newest entry: ", "Neuester Eintrag: "],
    ["2 commands", "Befehle: 2"],
    ["The lab healed the link.", "Durch das Labor repariert."],
    ["m1 leads, the leader of term 2. It stops.", "m1 führt, der Leader von Term 2. Es stoppt."],
    ["The lab crashed m1. It is gone. Go on", "Absturz durch das Labor: m1. Es ist weg. Weiter"],
    ["`leader = 1`; leader: 2", "`leader = 1`; leader: 2"],
    // Numbers.
    ["No write for 1.25 s.", "Seit 1,25 s nichts."],
    ["18.20", "18,20"],
    ["http://127.0.0.1:7070 3.5.1", "http://127.0.0.1:7070 3.5.1"],
    // Joined texts.
    ["m1 leads in term 3. One. Two. It is down.", "In Term 3 führt m1. Eins und zwei. Es läuft nicht."],
    ["m2: leader, it is down", "m2: Leader, es läuft nicht"],
    ["You restarted m1: it is down.", "m1 wurde durch Sie neu gestartet: es läuft nicht."],
    ["use m1. Go on.", "m1 nutzen. Weiter."],
    ["m1, m2 and m3", "m1, m2 und m3"],
    // Translations stay, whole or cut.
    ["In Term 3 führt m1.", "In Term 3 führt m1."],
    ["Nicht ausgeführt: es lä…", "Nicht ausgeführt: es lä…"],
    // Unknown texts stay English, and are reported.
    ["Go on. Never seen.", "Weiter. Never seen."],
    ["cats and dogs", "cats and dogs"],
  ];
  const failed = cases
    .filter(([english, german]) => catalog.translate(english) !== german)
    .map(([english]) => `${english} → ${catalog.translate(english)}`);
  if ([...missing].join("|") !== "Go on. Never seen.|cats and dogs") failed.push([...missing]);

  // A search without bounds would not return from these texts. Their unknown words must stay.
  for (const part of ["a b and ", "m1 leads, ", "xy: (xy; ", "Xy. ", ".", "1", "x"]) {
    const text = catalog.translate(`xy ${part.repeat(3900 / part.length)} xy`);
    if (!text.startsWith("xy ") || !text.endsWith(" xy")) failed.push(`lost words: ${part}`);
  }
  return failed.join("\n");
})()

// Keeps the page current, and copies. Everything can be read without it.
"use strict";

const every = 1000; // milliseconds between fetches; the server asks the nodes less often
const patience = 10000;
const byId = (id) => document.getElementById(id);
const focusable = "a[href], button, input, [tabindex]";
let answered = new Date();

// identify returns what stays the same about a link or a control while the page around it changes.
function identify(e) {
  const finding = e.closest(".finding")?.dataset;
  const place = finding ? [finding.id, finding.subject] : e.closest("section")?.querySelector("h2")?.textContent;
  return JSON.stringify([place, e.tagName, e.id, e.getAttribute("href"), e.dataset.copy]);
}

// twins returns the elements of a part of the page that are the same as e. If there are several, their texts decide.
function twins(part, e, identity) {
  const same = [...part.querySelectorAll(focusable)].filter((x) => identify(x) === identity);
  return same.length > 1 ? same.filter((x) => x.textContent === e.textContent) : same;
}

// replace takes the content of a part of the new page. It keeps the focus, what buttons report, and how far tables are scrolled.
function replace(old, fresh) {
  for (const button of old.querySelectorAll("[data-copy]")) {
    for (const twin of twins(fresh, button, identify(button))) twin.textContent = button.textContent;
  }
  if (old.innerHTML === fresh.innerHTML) return;
  const focused = document.activeElement;
  const identity = identify(focused);
  const at = twins(old, focused, identity).indexOf(focused);
  const scrolled = [...old.querySelectorAll(".scroll")].map((e) => e.scrollLeft);
  const typed = old.querySelector("#filter");
  const range = typed && [typed.value, typed.selectionStart, typed.selectionEnd];
  old.replaceChildren(...fresh.childNodes);
  old.querySelectorAll(".scroll").forEach((e, i) => { e.scrollLeft = scrolled[i] ?? 0; });
  if (range && byId("filter")) {
    byId("filter").value = range[0];
    byId("filter").setSelectionRange(range[1], range[2]);
  }
  // If the element has gone, Enter must not follow another link.
  if (at >= 0) (twins(old, focused, identity)[at] ?? byId("main")).focus({ preventScroll: true });
}

// show says whether the page is current; if not, why.
function show(problem) {
  const text = problem ? `${problem} What you see is from ${answered.toISOString().slice(11, 19)} UTC.` : "";
  if (byId("lost").textContent !== text) byId("lost").textContent = text;
  byId("lost").hidden = !problem;
  byId("live").textContent = problem || !document.body.dataset.live ? "As of" : "Live ·";
  document.body.classList.toggle("lost", !!problem);
  if (problem) document.title = "Not current · Leasehold";
}

// states returns the colours of a page, without the figures that change all the time.
function states(page) {
  return [...page.querySelectorAll("#tabs .icon, #main .icon")].map((e) => e.getAttribute("class")).join();
}

let pressed = false;

async function refresh() {
  try {
    const response = await fetch(document.body.dataset.live, { signal: AbortSignal.timeout(patience) });
    const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!fresh.getElementById("main")) throw new Error(`status ${response.status}`);
    // The results of a search are shown at once, and are not fetched again: each search is in the audit log.
    const live = fresh.body.dataset.live ?? "";
    const selection = getSelection();
    if (live && !selection.isCollapsed && byId("main").contains(selection.anchorNode)) { // somebody is copying
      if (new Date() - answered > patience || states(fresh) !== states(document)) show("The page is paused while text is selected.");
      return;
    }
    if (live && pressed) return; // the link must stay until the click
    document.body.dataset.live = live;
    for (const id of ["main", "tabs", "clock", "footer"]) replace(byId(id), fresh.getElementById(id));
    document.title = fresh.title;
    answered = new Date();
    show("");
  } catch {
    show("This page has lost its server.");
  }
}

async function keepCurrent() {
  while (document.body.dataset.live) {
    await new Promise((resolve) => {
      setTimeout(resolve, document.hidden ? 10 * every : every);
      document.onvisibilitychange = resolve;
    });
    await refresh();
  }
}

document.addEventListener("pointerdown", () => { pressed = true; });
for (const type of ["pointerup", "pointercancel", "contextmenu"]) document.addEventListener(type, () => { pressed = false; });

document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.matches("input")) return;
  event.preventDefault();
  byId("q").focus();
  byId("q").select();
});

// The time of the former search does not belong to a new one.
byId("q").addEventListener("input", () => {
  const at = byId("at");
  if (at && !at.dataset.typed) at.value = "";
});
byId("at")?.addEventListener("input", (event) => { event.target.dataset.typed = "yes"; });

document.addEventListener("click", async (event) => {
  const button = event.target.closest("[data-copy]");
  if (!button) return;
  try {
    await navigator.clipboard.writeText(button.dataset.copy);
    button.textContent = "Copied";
  } catch {
    button.textContent = "Cannot copy";
  }
});

document.body.classList.add("scripted");
if (document.body.dataset.live) {
  show("");
  keepCurrent();
}

// Keeps the page current, and copies. Everything can be read without it.
"use strict";

const every = 1000; // milliseconds between fetches; the server asks the nodes less often
const patience = 10000;
const byId = (id) => document.getElementById(id);
const focusable = "a[href], button, input, [tabindex]";
let answered = new Date();

// replace takes the content of a part of the new page, and keeps the focus and how far tables are scrolled.
function replace(old, fresh) {
  if (old.innerHTML === fresh.innerHTML) return;
  const focused = document.activeElement;
  const at = [...old.querySelectorAll(focusable)].indexOf(focused);
  const scrolled = [...old.querySelectorAll(".scroll")].map((e) => e.scrollLeft);
  const typed = old.querySelector("#filter");
  const range = typed && [typed.value, typed.selectionStart, typed.selectionEnd];
  old.replaceChildren(...fresh.childNodes);
  old.querySelectorAll(".scroll").forEach((e, i) => { e.scrollLeft = scrolled[i] ?? 0; });
  if (range && byId("filter")) {
    byId("filter").value = range[0];
    byId("filter").setSelectionRange(range[1], range[2]);
  }
  if (at < 0) return;
  const all = [...old.querySelectorAll(focusable)];
  const same = all.filter((e) => e.cloneNode().outerHTML === focused.cloneNode().outerHTML);
  (same.length === 1 ? same[0] : all[at])?.focus({ preventScroll: true });
}

// show says whether the page is current; if not, why.
function show(problem) {
  const text = problem ? `${problem} What you see is from ${answered.toISOString().slice(11, 19)} UTC.` : "";
  if (byId("lost").textContent !== text) byId("lost").textContent = text;
  byId("lost").hidden = !problem;
  byId("live").textContent = problem ? "As of" : "Live ·";
  document.body.classList.toggle("lost", !!problem);
  if (problem) document.title = "Not current · Leasehold";
}

let pressed = false;

async function refresh() {
  try {
    const response = await fetch(document.body.dataset.live, { signal: AbortSignal.timeout(patience) });
    const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!fresh.getElementById("main")) throw new Error(`status ${response.status}`);
    const selection = getSelection();
    if (!selection.isCollapsed && byId("main").contains(selection.anchorNode)) { // somebody is copying
      if (new Date() - answered > patience) show("The page is paused while text is selected.");
      return;
    }
    if (pressed) return; // the link must stay until the click
    for (const id of ["main", "tabs", "clock", "footer"]) replace(byId(id), fresh.getElementById(id));
    document.title = fresh.title;
    answered = new Date();
    show("");
  } catch {
    show("This page has lost its server.");
  }
}

async function keepCurrent() {
  for (;;) {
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

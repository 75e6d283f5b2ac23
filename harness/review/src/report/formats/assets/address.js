// Keeps the view in the address, so that a link or a reload shows the same, and Back undoes a step.

/** Changes that follow each other this closely, such as those of a drag, are one step. */
const STEP_MS = 200;

/** The view of an address without a fragment. */
const DEFAULT_VIEW = { ...INITIAL_VIEW, ...focusedView() };

function focusedView() {
  if (run.focus === null) return {};
  const [from, to] = run.operations.complete?.[0] ?? [0, runEnd];
  return { from: Math.max(from, run.focus - 1), to: Math.min(to, run.focus + 1), at: run.focus };
}

function viewInUrl(url) {
  const saved = {};
  for (const [name, value] of new URLSearchParams(url.hash.slice(1))) {
    if (typeof INITIAL_VIEW[name] === "string") saved[name] = value;
    else if (name in INITIAL_VIEW && Number.isFinite(Number(value))) saved[name] = Number(value);
  }
  return saved;
}

/** What differs from the default view, without the names in `omitted`. */
function viewAsFragment(omitted = []) {
  const changed = Object.entries(view).filter(
    ([name, value]) => value !== DEFAULT_VIEW[name] && !omitted.includes(name),
  );
  const rounded = changed.map(([name, value]) => [name, value.toFixed?.(6) ?? value]);
  return `#${new URLSearchParams(rounded)}`;
}

let savedFragment;
let savingView;

function saveViewSoon() {
  clearTimeout(savingView);
  savingView = setTimeout(() => {
    if (viewAsFragment() === savedFragment) return;
    savedFragment = viewAsFragment();
    history.pushState(null, "", savedFragment);
  }, STEP_MS);
}

/** Shows the view of an address that the browser has gone to. */
function followUrl(url) {
  const fragment = url.hash.slice(1);
  const isAnchor = fragment !== "" && !fragment.includes("=");
  // A link to a section keeps the rest of the view.
  updateView(isAnchor ? { section: fragment } : { ...DEFAULT_VIEW, ...viewInUrl(url) });
  savedFragment = viewAsFragment();
  if (isAnchor) history.replaceState(null, "", savedFragment);
  if (fragment !== "" || run.focus !== null) {
    (document.getElementById(view.section) ?? document.getElementById("explorer")).scrollIntoView();
  }
}

function followAddress() {
  followUrl(location);
  viewListeners.push(saveViewSoon);
  // The location may have changed again since the click.
  addEventListener("hashchange", (event) => followUrl(new URL(event.newURL)));
}

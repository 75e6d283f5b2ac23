// Reloads the page of something that is still running, and keeps what the reader has opened.

const LIVE_RELOAD_MS = 3000;
const OPENED_KEY = `opened ${location.pathname}`;

/** The text of a summary can have counts, which change. */
const sectionName = (details) =>
  details.id || details.querySelector("summary").textContent.replace(/\d+/g, "");

function restoreOpened() {
  const opened = JSON.parse(sessionStorage.getItem(OPENED_KEY)) ?? {};
  sessionStorage.removeItem(OPENED_KEY);
  for (const details of document.querySelectorAll("details")) {
    details.open = opened[sectionName(details)] ?? details.open;
  }
}

/** A reader who is busy is not interrupted. */
function reloadSoon(isBusy = () => false) {
  setTimeout(() => {
    if (isBusy()) return reloadSoon(isBusy);
    const all = [...document.querySelectorAll("details")];
    const opened = Object.fromEntries(all.map((it) => [sectionName(it), it.open]));
    sessionStorage.setItem(OPENED_KEY, JSON.stringify(opened));
    location.reload();
  }, LIVE_RELOAD_MS);
}

// The last reload shows a page that is no longer live.
if (performance.getEntriesByType("navigation")[0]?.type === "reload") restoreOpened();
if (document.body.dataset.live) reloadSoon();

// Keeps the keyboard's place when the focused control is removed or disabled, as "Next" is on the
// last page. The focus goes to the nearest container that remains. It never goes to another button,
// which a repeated Enter would press.

/** @returns {() => void} Stops it. */
export function keepFocus() {
  let path = []; // The element that last had the focus outside a dialog, and its ancestors.
  function remember(event) {
    if (!event.target.closest("dialog")) path = event.composedPath();
  }
  function restore() {
    const [last] = path;
    const isUsable = (element) => element.isConnected && !element.disabled;
    if (!last || isUsable(last) || document.querySelector("dialog[open]")) return;
    if (![last, document.body].includes(document.activeElement)) return;
    const container = path.find(isUsable);
    container.tabIndex = -1;
    container.focus({ preventScroll: true });
  }
  const observer = new MutationObserver(restore);
  observer.observe(document.body, {
    subtree: true,
    childList: true,
    attributeFilter: ["disabled"],
  });
  addEventListener("focusin", remember);
  return () => {
    observer.disconnect();
    removeEventListener("focusin", remember);
  };
}

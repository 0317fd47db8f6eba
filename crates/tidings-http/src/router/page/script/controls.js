// What holds for all buttons and links: a double press counts once, and the focus never drops to the top of the page.

/** The first click may have moved another control under the pointer, so the second is dropped wherever it lands. */
function ignoreSecondPresses() {
  document.addEventListener("click", (event) => event.detail > 1 && dropPress(event), true);
  document.addEventListener("keydown", (event) => event.repeat && event.key === "Enter" && dropPress(event), true);
}

/** @param {Event} event */
function dropPress(event) {
  if (!closest(event, "button, a, summary, th, canvas")) return;
  event.preventDefault();
  event.stopPropagation();
}

/** Moves the focus to the nearest place that is left, whenever its element is removed or hidden. */
function keepFocusNearby() {
  /** The element with the focus, and then its stand-ins, the nearest first. @type {Element[]} */
  let places = [];
  document.addEventListener("pointerdown", () => (places = []));
  const remember = () => {
    places = [];
    for (let at = document.activeElement; at && at !== document.body; at = at.parentElement) {
      const neighbours = at.matches("tr, li") ? [at.nextElementSibling, at.previousElementSibling] : [];
      places.push(at, ...neighbours.filter((neighbour) => neighbour !== null));
    }
  };
  document.addEventListener("focusin", remember);
  document.addEventListener("click", remember, true);

  new MutationObserver(() => {
    const focused = document.activeElement;
    if (places.length === 0 || (focused !== document.body && focused?.checkVisibility())) return;
    focusOn(places.find((place) => place.checkVisibility()) ?? byId("main"));
  }).observe(document.body, { subtree: true, childList: true, attributeFilter: ["hidden", "class"] });
}

/** Gives any element the focus, without adding a tab stop. @param {Element | undefined} target */
function focusOn(target) {
  if (!(target instanceof HTMLElement)) return;
  if (target.tabIndex < 0) target.tabIndex = -1;
  target.focus({ preventScroll: true });
}

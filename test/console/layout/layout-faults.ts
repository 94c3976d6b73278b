/** Finds faults in a page's layout. The scripts that run in the browser are strings, because the tests have no DOM types. */

import type { Page } from "playwright-core";

/** A script for `addInitScript`. It records in `canvas.texts` the bounding box of each text drawn since the last `clearRect`. */
export const RECORD_CANVAS_TEXT = `{
  const context = CanvasRenderingContext2D.prototype;
  const { fillText, clearRect } = context;
  context.clearRect = function (...box) {
    this.canvas.texts = [];
    clearRect.apply(this, box);
  };
  context.fillText = function (text, x, y) {
    const size = this.measureText(text);
    const [left, right] = [x - size.actualBoundingBoxLeft, x + size.actualBoundingBoxRight];
    const [top, bottom] = [y - size.actualBoundingBoxAscent, y + size.actualBoundingBoxDescent];
    if (text !== "") (this.canvas.texts ??= []).push({ text, left, right, top, bottom });
    fillText.call(this, text, x, y);
  };
}`;

const FIND_FAULTS = `(() => {
  const faults = new Set();
  const { scrollWidth, clientWidth } = document.documentElement;
  if (scrollWidth > clientWidth) faults.add("the page is " + scrollWidth + " px wide");
  const root = document.querySelector("dialog[open]") ?? document.body;
  const boxes = [];

  // An ellipsis cuts text on purpose, and a list may scroll down. Nothing else may be cut off.
  const add = (text, { left, right, top, bottom }, parent, source) => {
    let isCut = false;
    for (let outer = parent; outer !== null; outer = outer === root ? null : outer.parentElement) {
      const style = getComputedStyle(outer);
      if (style.clipPath === "inset(50%)") return;
      if (style.overflowX === "visible") continue;
      const edge = outer.getBoundingClientRect();
      isCut ||= style.textOverflow !== "ellipsis" && (left < edge.left - 1 || right > edge.right + 1);
      [left, right] = [Math.max(left, edge.left), Math.min(right, edge.right)];
      [top, bottom] = [Math.max(top, edge.top), Math.min(bottom, edge.bottom)];
    }
    if (isCut || left < 0 || right > clientWidth) faults.add("cut off: " + text);
    boxes.push({ source, text, left, right, top, bottom });
  };

  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
    const text = node.data.trim().slice(0, 30);
    if (text === "" || !node.parentElement.checkVisibility({ visibilityProperty: true })) continue;
    const range = document.createRange();
    range.selectNodeContents(node);
    for (const line of range.getClientRects()) {
      // A line's box is taller than its letters.
      const inset = line.height / 5;
      add(text, { left: line.left, right: line.right, top: line.top + inset, bottom: line.bottom - inset }, node.parentElement, node);
    }
  }
  for (const list of root.querySelectorAll("ul, ol"))
    if (list.scrollHeight > list.clientHeight + 20 && list.clientHeight < 40) faults.add("collapsed: " + list.className);
  for (const control of root.querySelectorAll("input, select, progress"))
    if (control.checkVisibility()) add(control.tagName, control.getBoundingClientRect(), control.parentElement);
  for (const canvas of root.querySelectorAll("canvas")) {
    if (!canvas.checkVisibility({ visibilityProperty: true })) continue;
    const { x, y } = canvas.getBoundingClientRect();
    for (const { text, left, right, top, bottom } of canvas.texts ?? []) {
      if (left < -1 || right > canvas.width + 1) faults.add("cut off: " + text);
      // Two labels that touch read as one.
      add(text, { left: x + left - 2, right: x + right + 2, top: y + top, bottom: y + bottom }, canvas.parentElement);
    }
  }

  for (const [index, a] of boxes.entries()) {
    for (const b of boxes.slice(index + 1)) {
      const across = Math.min(a.right, b.right) - Math.max(a.left, b.left);
      const down = Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top);
      // A line with an ellipsis has two boxes.
      const isOneText = a.source !== undefined && a.source === b.source;
      if (across > 1 && down > 1 && !isOneText) faults.add("overlap: " + a.text + " | " + b.text);
    }
  }
  return [...faults];
})()`;

/**
 * Returns the page's layout faults: horizontal scrolling, collapsed lists, and text that is cut off or overlaps other text.
 * Text on charts is checked only if the page was loaded with RECORD_CANVAS_TEXT.
 */
export async function findLayoutFaults(page: Page): Promise<string[]> {
  // After a change of width, the page redraws its canvases within a few frames.
  await page.evaluate("(async () => { for (let i = 0; i < 5; i++) await new Promise(requestAnimationFrame); })()");
  return await page.evaluate<string[]>(FIND_FAULTS);
}

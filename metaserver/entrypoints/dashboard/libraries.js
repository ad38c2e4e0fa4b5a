// The libraries of vendor/, as a module. index.html loads their classic builds, because Preact's
// modules would need an inline import map, which the Content-Security-Policy forbids.
// Invariant: every element is built with `html`, which inserts values as text and never as markup.

export const html = window.htm.bind(window.preact.h);
export const { createContext, render } = window.preact;
export const { useContext, useEffect, useLayoutEffect, useRef, useState } = window.preactHooks;
export const { uPlot } = window;

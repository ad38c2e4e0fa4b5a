// Light or dark: the system's choice, until the user chooses. styles/base.css has the colours.

import { html, useState } from "./libraries.js";

const KEY = "curve-theme";
const root = document.documentElement;
root.dataset.theme = localStorage.getItem(KEY) ?? "system";

export function ThemeChoice() {
  const [theme, setTheme] = useState(root.dataset.theme);
  const choose = ({ target }) => {
    localStorage.setItem(KEY, target.value);
    root.dataset.theme = target.value;
    setTheme(target.value);
  };
  return html`
    <select aria-label="Theme" value=${theme} onChange=${choose}>
      <option value="system">System theme</option>
      <option value="light">Light</option>
      <option value="dark">Dark</option>
    </select>`;
}

// Adds the roles and labels that mdBook's theme lacks. A copy of the theme would need merging with each release of mdBook.

/** @param {string} selector @param {Record<string, string>} attributes */
function setAttributes(selector, attributes) {
  for (const element of document.querySelectorAll(selector)) {
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  }
}

setAttributes("#mdbook-menu-bar", { role: "banner" });
setAttributes("#mdbook-search-wrapper", { role: "search" });
setAttributes("#mdbook-searchbar", { "aria-label": "Search the manual", "aria-describedby": "mdbook-searchresults-header" });
setAttributes(".nav-wide-wrapper", { "aria-label": "Previous and next page" });
// The keyboard can only scroll an element that takes the focus.
setAttributes("pre > code, .table-wrapper", { tabindex: "0" });

// The theme toggles the sidebar with a label, which the keyboard cannot reach.
const sidebarLabel = /** @type {HTMLElement} */ (document.getElementById("mdbook-sidebar-toggle"));
const sidebarBox = /** @type {HTMLInputElement} */ (document.getElementById("mdbook-sidebar-toggle-anchor"));
const sidebarButton = document.createElement("button");
for (const { name, value } of sidebarLabel.attributes) if (name !== "for") sidebarButton.setAttribute(name, value);
sidebarButton.append(...sidebarLabel.childNodes);
sidebarButton.addEventListener("click", () => sidebarBox.click());
sidebarBox.addEventListener("change", () => sidebarButton.setAttribute("aria-expanded", String(sidebarBox.checked)));
sidebarLabel.replaceWith(sidebarButton);

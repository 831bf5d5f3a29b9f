// Templates: html`<p>${text}</p>`. Whatever is put into one becomes a text node or a property, never markup.
import { h } from "preact";
import htm from "htm";

export const html = htm.bind(h);

// The Redis database of a key. Page URLs and API requests both name it in the parameter "db", and omit database 0.
import { html } from "chord/html.js";

const databases = 32, firstSingleShard = 16;

/** Adds the database to a page URL or an API path. */
export const inDatabase = (url, db) => (Number(db ?? 0) === 0 ? url : `${url}${url.includes("?") ? "&" : "?"}db=${db}`);

/** The API path of the key that a record describes, or of something below it. */
export const pathOf = (record, below = "") => inDatabase(`keys/${record.key}${below}`, record.db);

export const singleShard = db => Number(db) >= firstSingleShard;

export function DatabaseField({ db, choose }) {
  const name = n => (singleShard(n) ? `${n} (single-shard, ${n - firstSingleShard} on --resp-single)` : n);
  const option = n => html`<option value=${n}>${name(n)}</option>`;
  return html`
    <label class="database">Database
      <select value=${db} onChange=${e => choose(e.target.value)}>
        ${Array.from({ length: databases }, (_, n) => option(n))}
      </select>
    </label>`;
}

// The Redis database of a key. Page URLs and API requests both name it in the parameter "db", and omit database 0.
import { html } from "chord/html.js";

const databases = 32, firstSingleShard = 16;

/** Adds the database to a page URL or an API path. */
export const inDatabase = (url, db) => (Number(db ?? 0) === 0 ? url : `${url}${url.includes("?") ? "&" : "?"}db=${db}`);

/** The API path of the key that a record describes, or of something below it. */
export const pathOf = (record, below = "") => inDatabase(`keys/${record.key}${below}`, record.db);

export const singleShard = db => Number(db) >= firstSingleShard;

export function DatabaseField({ db, choose }) {
  const options = (from, to) => Array.from({ length: to - from }, (_, i) => html`
    <option value=${from + i}>${from + i}</option>`);
  return html`
    <label class="database">Database
      <select value=${db} onChange=${e => choose(e.target.value)}>
        ${options(0, firstSingleShard)}
        <optgroup label="Single-shard">${options(firstSingleShard, databases)}</optgroup>
      </select>
      ${singleShard(db) && `single-shard, ${db - firstSingleShard} on --resp-single`}
    </label>`;
}

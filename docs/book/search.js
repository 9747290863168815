// Replaces the ranking of mdBook's search. mdBook only divides text at blanks and hyphens, so it
// finds neither `lease_lost` in `event=lease_lost` nor `cancel_job` in `cx.cancel_job(id)`. This
// ranks the same sections by BM25, and knows the words that other libraries use.

/* global elasticlunr */

(() => {
  const SYNONYMS = new Map([
    ['actor', 'server'],
    ['grain', 'entity'],
    ['pubsub', 'publish'],
    ['postgres', 'postgresql'],
    ['k8s', 'kubernetes'],
    ['db', 'database'],
    ['max', 'maximum'],
    ['config', 'configuration'],
    ['persist', 'durable'],
    ['persistence', 'durable'],
    ['response', 'reply'],
    ['redistribute', 'rebalance'],
    ['handoff', 'move'],
    ['dlq', 'parked'],
    ['gracefully', 'graceful'],
    ['fairly', 'fair'],
  ]);
  // Each of these is also written as one word.
  const COMPOUNDS = /\b(time|back|fail|pub|shut|roll)[- ](out|off|over|sub|down|back|pressure|zone)/g;
  // A page about a task goes before these, which mention everything.
  const SECONDARY = /^(upgrading-|comparison|coming-from-)|-in-detail|\.cs\./;

  const HEADING_WEIGHT = 4;
  const SECONDARY_WEIGHT = 0.7;
  const PART_WEIGHT = 0.3;
  // The parameters k1 and b of BM25.
  const SATURATION = 1.6;
  const LENGTH_EFFECT = 0.6;

  function isMeaningful(word) {
    return ['all', 'only', 'every'].includes(word) || elasticlunr.stopWordFilter(word);
  }

  function termsOf(text) {
    const words = text.toLowerCase().replace(COMPOUNDS, '$1$2').match(/[\p{L}\d_]{2,}/gu) ?? [];
    return words.filter(isMeaningful).map((word) => {
      const synonym = SYNONYMS.get(word) ?? SYNONYMS.get(word.replace(/s$/, ''));
      return elasticlunr.stemmer(synonym ?? word);
    });
  }

  function readSection(doc) {
    const body = termsOf(doc.body);
    const counts = new Map();
    const add = (term, weight) => counts.set(term, (counts.get(term) ?? 0) + weight);
    for (const term of body) add(term, 1);
    for (const term of termsOf(doc.breadcrumbs)) add(term, 1);
    for (const term of termsOf(doc.title)) add(term, HEADING_WEIGHT);
    const weight = SECONDARY.test(globalThis.search.doc_urls[doc.id]) ? SECONDARY_WEIGHT : 1;

    // The first section of a page would show its title twice.
    const breadcrumbs = [...new Set(doc.breadcrumbs.split(' » '))].join(' » ');
    return { doc: { ...doc, breadcrumbs }, counts, length: body.length, weight };
  }

  // The reader may type only a part of a name, such as `STOP_TIME` for `NOEX_JOB_STOP_TIMEOUT`.
  function countIn(section, term) {
    const innerPart = `_${term}`;
    let sum = 0;
    for (const [other, count] of section.counts) {
      if (other === term) sum += count;
      else if (other.startsWith(term) || other.includes(innerPart)) sum += count * PART_WEIGHT;
    }
    return sum;
  }

  function rank(sections, query) {
    const meanLength = sections.reduce((sum, { length }) => sum + length, 0) / sections.length;
    const results = sections.map(({ doc }) => ({ ref: doc.id, doc, score: 0 }));
    for (const term of new Set(termsOf(query))) {
      const counts = sections.map((section) => countIn(section, term));
      const rarity = Math.log(1 + sections.length / (1 + counts.filter(Boolean).length));
      for (const [index, { length, weight }] of sections.entries()) {
        const damping = SATURATION * (1 - LENGTH_EFFECT + (LENGTH_EFFECT * length) / meanLength);
        results[index].score += (weight * rarity * counts[index]) / (counts[index] + damping);
      }
    }
    return results.filter(({ score }) => score > 0).sort((a, b) => b.score - a.score);
  }

  let sections;
  elasticlunr.Index.prototype.search = function search(query) {
    sections ??= Object.values(this.documentStore.docs).map(readSection);
    return rank(sections, query);
  };
})();

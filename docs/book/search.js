// Replaces the ranking of mdBook's search. mdBook only divides text at blanks and hyphens, so it
// finds neither `lease_lost` in `event=lease_lost` nor `cancel_job` in `cx.cancel_job(id)`. This
// ranks the same sections by BM25, together with their pages, and knows the words that other
// libraries use.

/* global elasticlunr */

(() => {
  const SYNONYMS = new Map([
    ['actor', 'server'],
    ['grain', 'entity'],
    ['actorref', 'serverref'],
    ['inbox', 'mailbox'],
    ['silo', 'node'],
    ['args', 'arguments'],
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
    ['behavior', 'behaviour'],
    ['tenancy', 'tenant'],
    ['big', 'large'],
    ['reminder', 'timer'],
  ]);
  // A query with the first word also finds the others. Unlike a synonym, it has its own meaning too.
  const RELATED = [
    'server entity',
    'entity server',
    'genserver server',
    'process server',
    'spawn start',
    'kill stop abort',
    'terminate stop end',
    'crash panic',
    'exception panic error',
    'ask call',
    'tell cast',
    'watch monitor',
    'find look',
    'lookup look name',
    'search query',
    'remove delete',
    'deactivate passivation idle',
    'periodic recurring interval',
    'delay later',
    'router pool',
    'throttle rate',
    'twice duplicate',
    'unique duplicate',
    'avoid prevent',
    'workflow chain step',
    'netsplit partition',
    'disconnect leave down',
    'hang deadlock',
    'queue mailbox',
    'storage store',
    'stub mock',
    'fake mock',
    'multiple several',
    'circular cycle',
    'purge clear delete',
    'sync synchronous',
    'leak grow',
    'startup start init',
    'accuracy precision',
    'inactivity idle',
    'execute run',
    'fire ring',
    'repeatable recurring',
    'submit enqueue',
    'insert enqueue',
    'task job',
    'activate start step', // `activity` has the same stem
    'shard slot',
    'journal log',
    'pod node',
    'member node',
    'save store commit',
    'backend store',
    'policy strategy',
    'retention keep expire',
    'ui dashboard',
    'customer tenant',
    'finish end',
    'stash postpone',
    'passivation idle deactivate',
    'pipe slow',
    'ets cache',
    'crdt cache',
    'provider store',
    'dynamic runtime',
    'position place',
    'alarm timer',
    'fsm state machine',
    'gen_statem state machine',
    'become state machine',
    'addr serverref',
    'recipient adapted protocol',
    'do_send cast',
    'arbiter thread runtime',
    'syncarbiter blocking pool',
    'streamhandler stream attach',
    'spawn_instant spawn start',
    'select next event',
    'cancellationtoken cancel stop',
    'joinset task',
    'recv_many batch',
    'instrument span',
  ];
  // Each of these is also written as one word.
  const COMPOUNDS = /\b(time|back|fail|pub|shut|roll)[- ](out|off|over|sub|down|back|pressure|zone)/g;
  // A page about a task goes before these, which mention everything.
  const SECONDARY = /^(comparison|coming-from-|deploy-monitoring)|\.cs\./;

  const HEADING_WEIGHT = 4;
  const SECONDARY_WEIGHT = 0.7;
  const PART_WEIGHT = 0.3;
  const RELATED_WEIGHT = 0.8;
  // The words of a question are often spread over several sections of the right page.
  const PAGE_WEIGHT = 0.7;
  // Each further section of a page counts less, so that one page does not fill the list.
  const REPEAT_WEIGHT = 0.75;
  // For a section that has the query word for word, such as a line that was pasted from a log.
  const QUOTE_WEIGHT = 1.5;
  // For a section whose heading has all words of the query.
  const TITLE_WEIGHT = 1.5;
  // The parameters k1 and b of BM25.
  const SATURATION = 1.6;
  const LENGTH_EFFECT = 0.6;

  function isMeaningful(word) {
    return ['all', 'only', 'every', 'own'].includes(word) || elasticlunr.stopWordFilter(word);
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
    const [page] = globalThis.search.doc_urls[doc.id].split('#');
    // The file name counts as another heading of the page's first section.
    const isFirst = !globalThis.search.doc_urls[doc.id - 1]?.startsWith(page);
    if (isFirst) for (const term of termsOf(page.replace(/\.html$/, ''))) add(term, HEADING_WEIGHT);

    // The first section of a page would show its title twice.
    const breadcrumbs = [...new Set(doc.breadcrumbs.split(' » '))].join(' » ');
    return { doc: { ...doc, breadcrumbs }, counts, length: body.length, page };
  }

  function joinToPages(sections) {
    const pages = new Map();
    for (const { page, counts, length } of sections) {
      const whole = pages.get(page) ?? { counts: new Map(), length: 0 };
      whole.length += length;
      for (const [term, count] of counts) {
        whole.counts.set(term, (whole.counts.get(term) ?? 0) + count);
      }
      pages.set(page, whole);
    }
    return pages;
  }

  // The reader may type only a part of a name, such as `STOP_TIME` for `NOEX_JOB_STOP_TIMEOUT`.
  function countIn(text, term) {
    const innerPart = `_${term}`;
    let sum = 0;
    for (const [other, count] of text.counts) {
      if (other === term) sum += count;
      else if (other.startsWith(term) || other.includes(innerPart)) sum += count * PART_WEIGHT;
    }
    return sum;
  }

  function scoresOfTerm(texts, term) {
    const meanLength = texts.reduce((sum, { length }) => sum + length, 0) / texts.length;
    const counts = texts.map((text) => countIn(text, term));
    const rarity = Math.log(1 + texts.length / (1 + counts.filter(Boolean).length));
    return texts.map(({ length }, index) => {
      const damping = SATURATION * (1 - LENGTH_EFFECT + (LENGTH_EFFECT * length) / meanLength);
      return (rarity * counts[index]) / (counts[index] + damping);
    });
  }

  // Returns a map from each of the texts, which are sections or pages, to its score.
  function scoresOfQuery(texts, query) {
    const related = new Map(RELATED.map(termsOf).map(([term, ...others]) => [term, others]));
    const columns = [...new Set(termsOf(query))].map((term) => {
      const others = (related.get(term) ?? []).map((other) => scoresOfTerm(texts, other));
      return scoresOfTerm(texts, term).map((score, index) =>
        Math.max(score, ...others.map((scores) => scores[index] * RELATED_WEIGHT)),
      );
    });
    const total = (index) => columns.reduce((sum, scores) => sum + scores[index], 0);
    return new Map(texts.map((text, index) => [text, total(index)]));
  }

  function quotes({ doc }, query) {
    const words = query.trim().toLowerCase().split(/\s+/);
    return words.length > 2 && doc.body.toLowerCase().includes(words.join(' '));
  }

  function weightOf(section, query) {
    if (quotes(section, query)) return QUOTE_WEIGHT;
    const terms = termsOf(query);
    const title = termsOf(section.doc.title);
    return terms.length > 1 && terms.every((term) => title.includes(term)) ? TITLE_WEIGHT : 1;
  }

  function rank(sections, pages, query) {
    const pageScores = scoresOfQuery([...pages.values()], query);
    const matches = [...scoresOfQuery(sections, query)]
      .filter(([, score]) => score > 0)
      .map(([section, score]) => [section, score * weightOf(section, query)])
      .sort(([, a], [, b]) => b - a);

    const weights = new Map();
    const results = [];
    for (const [{ doc, page }, ownScore] of matches) {
      const weight = weights.get(page) ?? (SECONDARY.test(page) ? SECONDARY_WEIGHT : 1);
      weights.set(page, weight * REPEAT_WEIGHT);
      const score = weight * (ownScore + PAGE_WEIGHT * pageScores.get(pages.get(page)));
      results.push({ ref: doc.id, doc, score });
    }
    return results.sort((a, b) => b.score - a.score);
  }

  let sections;
  let pages;
  elasticlunr.Index.prototype.search = function search(query) {
    sections ??= Object.values(this.documentStore.docs).map(readSection);
    pages ??= joinToPages(sections);
    return rank(sections, pages, query);
  };
})();

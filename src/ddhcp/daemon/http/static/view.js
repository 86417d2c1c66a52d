// Preact, and state that several components share. Templates insert values as text, never as markup.

export const { render } = preact;
export const { useEffect, useLayoutEffect, useRef, useState } = preactHooks;
export const html = htm.bind(preact.h);

// A value whose `use()` renders the calling component again whenever it is set.
export function shared(value) {
  const listeners = new Set();
  return {
    get: () => value,
    set(next) {
      value = next;
      for (const listener of listeners) listener({});
    },
    use() {
      const [, listener] = useState();
      useLayoutEffect(() => {
        listeners.add(listener);
        return () => listeners.delete(listener);
      }, []);
      return value;
    },
  };
}

// Calls `use(localStorage)`. Where storage is disabled, a choice lasts as long as the page.
export function stored(use) {
  try {
    return use(localStorage);
  } catch {
    return null;
  }
}

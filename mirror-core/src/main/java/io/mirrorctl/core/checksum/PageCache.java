package io.mirrorctl.core.checksum;

import java.util.LinkedHashMap;
import java.util.function.IntPredicate;
import org.jspecify.annotations.Nullable;

/**
 * A cache of checksum pages by index, which evicts the least recently used page when its {@link
 * MemoryBudget} is exhausted.
 *
 * <p>Threading: the owner's lock guards all methods except {@link #reclaim}.
 */
final class PageCache<V> {
  private static final class Entry<V> {
    private final V value;
    private boolean used = true;

    private Entry(V value) {
      this.value = value;
    }
  }

  private final LinkedHashMap<Integer, Entry<V>> entries = new LinkedHashMap<>(16, 0.75f, true);
  private final MemoryBudget.Account memory;
  private final int entryBytes;

  /**
   * Creates an empty cache.
   *
   * @param entryBytes the memory that one page occupies
   * @param evictOldest calls {@link #evictOldest} under the owner's lock
   */
  PageCache(MemoryBudget budget, int entryBytes, Runnable evictOldest) {
    this.entryBytes = entryBytes;
    this.memory = budget.open(evictOldest);
  }

  /** Returns the number of pages that fit into the memory that the cache may use now. */
  long capacity() {
    return memory.allowance() / entryBytes;
  }

  int size() {
    return entries.size();
  }

  boolean contains(int index) {
    return entries.containsKey(index);
  }

  @Nullable V get(int index) {
    Entry<V> entry = entries.get(index);
    if (entry == null) {
      return null;
    }
    entry.used = true;
    return entry.value;
  }

  /** Adds or replaces a page. The caller must call {@link #reclaim} afterwards. */
  void put(int index, V value) {
    entries.put(index, new Entry<>(value));
    reportMemory();
  }

  void remove(int index) {
    entries.remove(index);
    reportMemory();
  }

  void removeIf(IntPredicate condition) {
    entries.keySet().removeIf(condition::test);
    reportMemory();
  }

  void evictOldest() {
    entries.pollFirstEntry();
    reportMemory();
  }

  /** Evicts the pages that have not been used since the previous call. */
  void evictUnused() {
    entries.values().removeIf(entry -> !entry.used);
    entries.values().forEach(entry -> entry.used = false);
    reportMemory();
  }

  /** Makes all caches of the budget evict pages until it is met. No owner's lock may be held. */
  void reclaim() {
    memory.reclaim();
  }

  private void reportMemory() {
    memory.add((long) entries.size() * entryBytes - memory.used());
  }
}

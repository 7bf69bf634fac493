package io.mirrorctl.core.checksum;

import java.lang.ref.WeakReference;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * An amount of memory that the arrays of a process share. Each user has an {@link Account}. A user
 * may take whatever the others do not use, and is always entitled to an equal <em>share</em>.
 *
 * <p>Users that can evict data at any time call {@link Account#reclaim}, which keeps the total
 * within the budget. If users merely respect their {@linkplain Account#allowance allowance}, the
 * total can reach twice the budget, because one of them may hold everything when the others claim
 * their shares.
 *
 * <p>An account needs no closing. It ends when it has been garbage collected, together with the
 * memory that it accounts for.
 *
 * <p>Threading: thread-safe.
 */
public final class MemoryBudget {
  /** The smallest share, which holds the pages that one read loads until it has used them. */
  private static final long MIN_SHARE_BYTES = 128 << 10;

  private final long limitBytes;
  private final AtomicLong totalBytes = new AtomicLong();
  private final AtomicLong reclaims = new AtomicLong();
  private final List<Entry> entries = new CopyOnWriteArrayList<>();

  /** The memory of an account, which outlives the account until it is subtracted from the total. */
  private record Entry(WeakReference<Account> account, AtomicLong bytes) {}

  public MemoryBudget(long limitBytes) {
    this.limitBytes = limitBytes;
  }

  /**
   * Opens an account.
   *
   * @param evictOldest frees some of the user's memory, and reports that to the account
   */
  Account open(Runnable evictOldest) {
    removeEnded();
    var account = new Account(evictOldest);
    entries.add(new Entry(new WeakReference<>(account), account.bytes));
    return account;
  }

  private void removeEnded() {
    for (Entry entry : List.copyOf(entries)) {
      if (entry.account.refersTo(null) && entries.remove(entry)) {
        totalBytes.addAndGet(-entry.bytes.get());
      }
    }
  }

  /** Returns the least recently active account among those that exceed their share. */
  private @Nullable Account nextVictim() {
    Account victim = null;
    for (Entry entry : entries) {
      Account account = entry.account.get();
      if (account != null
          && account.used() > account.share()
          && (victim == null || account.lastReclaim < victim.lastReclaim)) {
        victim = account;
      }
    }
    return victim;
  }

  /** The memory of one user. */
  final class Account {
    private final Runnable evictOldest;
    private final AtomicLong bytes = new AtomicLong();
    private volatile long lastReclaim;

    private Account(Runnable evictOldest) {
      this.evictOldest = evictOldest;
    }

    long used() {
      return bytes.get();
    }

    /** Records that the user has taken memory, or has freed it if the number is negative. */
    void add(long difference) {
      if (difference != 0) {
        bytes.addAndGet(difference);
        totalBytes.addAndGet(difference);
      }
    }

    long share() {
      return Math.min(limitBytes, Math.max(MIN_SHARE_BYTES, limitBytes / entries.size()));
    }

    /** Returns how much memory the user may hold now. */
    long allowance() {
      return Math.max(share(), limitBytes - totalBytes.get() + used());
    }

    /**
     * Makes users evict data until the budget is met. The caller must hold no lock that the
     * eviction of any user needs.
     */
    void reclaim() {
      lastReclaim = reclaims.incrementAndGet();
      while (totalBytes.get() > limitBytes) {
        removeEnded();
        Account victim = totalBytes.get() > limitBytes ? nextVictim() : null;
        if (victim == null) {
          return;
        }
        victim.evictOldest.run();
      }
    }
  }
}

package io.mirrorctl.nbd;

import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.random.RandomGenerator;

/**
 * A lock that gives one attached client at a time access to an array. The lock applies across all
 * nodes, and records its most recent holder. A reconnecting client needs this information, because
 * its view of the data is stale if another client has written in the meantime.
 *
 * <p>Threading: one call at a time.
 */
public interface ExclusiveClientAttachLock {
  /**
   * The text that a node includes in its error message when it refuses a client permanently. Hosts
   * look for this text to recognize a permanent refusal.
   */
  String PERMANENT_REFUSAL = "detach it with --force, and attach it again";

  /** The refusal of an attachment while an unattached client writes. */
  String WRITTEN_BY_OTHERS =
      "an NBD client has written to it and is still connected; disconnect that client first";

  /** Whether a client that is no attachment may write to the array. */
  enum UnattachedAccess {
    GRANTED,
    /** The array is attached, even by a disconnected host, or has failover hosts. */
    RESERVED,
    /** The cluster has not decided in time. */
    UNKNOWN
  }

  /**
   * A host that has an array attached.
   *
   * @param id unique for each attachment; all attachments of one host share the upper 64 bits
   */
  record Client(UUID id, String name) {
    /** Bits 32 to 63 of the ID of every failover client. */
    private static final long FAILOVER_MARK = 0x6661_696cL;

    /** Bits 32 to 63 of the ID of every group of sharing hosts. */
    private static final long GROUP_MARK = 0x7368_6172L;

    /**
     * Returns a new identity under which sharing hosts hold the claim together. Its ID has no
     * host's prefix, which would let that host skip the grace period. Nodes of earlier releases
     * print its name.
     */
    public static Client newGroup(RandomGenerator random) {
      return new Client(
          new UUID(random.nextLong(), GROUP_MARK << 32 | Integer.toUnsignedLong(random.nextInt())),
          "a group of hosts (attach --shared)");
    }

    /** Returns whether this is a {@link #newGroup}. */
    public boolean standsForGroup() {
      return id.getLeastSignificantBits() >>> 32 == GROUP_MARK;
    }

    /** Returns a new ID for a client that may attach an array only while it holds its lease. */
    public static UUID failoverId(long host, RandomGenerator random) {
      return new UUID(host, FAILOVER_MARK << 32 | Integer.toUnsignedLong(random.nextInt()));
    }

    /** Returns whether the ID is a {@link #failoverId}. */
    public boolean usesFailover() {
      return id.getLeastSignificantBits() >>> 32 == FAILOVER_MARK;
    }

    boolean isOnSameHostAs(Client other) {
      return id.getMostSignificantBits() == other.id.getMostSignificantBits();
    }
  }

  /**
   * A record of which client last held an array, and of whether that client is expected to
   * reconnect.
   *
   * <p>This record is stored as JSON, so any getter-style method would add a key to the JSON.
   *
   * @param number a counter that changes each time a client is admitted; the counter is positive
   *     until the host detaches the array
   */
  record Claim(Client holder, long number) {
    // Claims are stored as JSON, in which a public method named isX or getX would become a key.
    private static final UUID NO_CLIENT_ID = new UUID(0, 0);

    /** The claim for an array that has no known previous client. */
    public static final Claim NONE = new Claim(new Client(NO_CLIENT_ID, ""), 0);

    /**
     * A placeholder that is used when an array's last client is recorded in the cluster rather than
     * on this node. The node must then assume that another client might have written to the array
     * in the meantime.
     */
    public static final Claim ELSEWHERE = new Claim(new Client(new UUID(0, 1), "another host"), -1);

    boolean hasNoHolder() {
      return holder.id().equals(NO_CLIENT_ID);
    }

    /** Returns whether the holder has released the array and will not reconnect. */
    public boolean wasReleased() {
      return number < 0;
    }

    /** Returns whether the holder still has the array attached. */
    public boolean hasActiveHolder() {
      return number > 0;
    }

    /** Returns a new record that names the given client as the array's holder. */
    public Claim next(Client client) {
      return new Claim(client, Math.abs(number) + 1);
    }

    /** Returns a copy of this claim, marked to show that the holder will not reconnect. */
    public Claim detached() {
      return new Claim(holder, -Math.abs(number));
    }

    /** Returns whether this claim names a client other than the given one. */
    public boolean displaces(Client client) {
      return !hasNoHolder() && !holder.id().equals(client.id());
    }

    /** Returns the permanent refusal for a client that this claim {@link #displaces}. */
    public String displacementReason() {
      return "%s has had it attached since, so unwritten data is stale and will be lost. Save open files elsewhere; then %s"
          .formatted(holder.name(), PERMANENT_REFUSAL);
    }

    /**
     * Checks whether a client may attach the array after the previous holder has disconnected.
     * Returns the reason for refusing the client, or empty if the client may attach the array.
     *
     * @param reconnecting whether the client has written before and relies on that data
     * @param exclusionReason a function that explains why a claim still excludes other hosts; the
     *     function returns empty if the claim excludes no host
     */
    public Optional<String> refusalReason(
        Client client, boolean reconnecting, Function<Claim, Optional<String>> exclusionReason) {
      if (holder.id().equals(client.id())) {
        return Optional.empty();
      }
      if (reconnecting) {
        return Optional.of(
            hasNoHolder()
                ? "the cluster does not know who had it attached, because the array or ZooKeeper's data was recreated. Unwritten data will be lost, so save open files elsewhere; then "
                    + PERMANENT_REFUSAL
                : displacementReason());
      }
      return hasActiveHolder() && !holder.isOnSameHostAs(client)
          ? exclusionReason.apply(this)
          : Optional.empty();
    }
  }

  /**
   * Acquires the lock for a client.
   *
   * @param reconnecting whether the client has written before and relies on that data
   * @param timeout how long to wait until the current holder releases the lock or the holder's node
   *     dies
   * @param exclusionReason a function that explains why the claim of a disconnected host still
   *     excludes other hosts; the function returns empty if the claim excludes no host
   * @param onContention a callback that runs repeatedly whenever another node is waiting for the
   *     lock. The calls stop when the lock is released. The callback may block its thread
   * @return the reason for refusing the client, or empty if the client now holds the lock
   */
  Optional<String> acquire(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> exclusionReason,
      Runnable onContention)
      throws InterruptedException;

  /**
   * Releases the lock once the client has no more requests in flight on this node. Does not block.
   *
   * @param detached whether the client has detached the array and will not reconnect
   */
  void release(boolean detached);

  /** Returns the record of which client last held the array. May be called at any time. */
  Claim lastClaim() throws IOException;

  /**
   * Returns the claim that has displaced a client, which must have been admitted earlier. The claim
   * is confirmed to be at least as recent as this call, because an older one might name the
   * client's predecessor. May be called at any time, and does not wait for the lock.
   *
   * @return empty if the client is still the holder, or if that cannot be determined in time
   */
  Optional<Claim> displacingClaim(Client client, Duration timeout) throws InterruptedException;

  /**
   * Returns whether a failover client is confirmed to have lost its lease, so that its sessions may
   * be ended. May be called at any time, and blocks for a few seconds at most.
   */
  default boolean hasLostLease(Client client) throws InterruptedException {
    return false;
  }

  /**
   * Returns whether a client that is no attachment could write now. This keeps no host from
   * attaching the array. May be called at any time.
   */
  default UnattachedAccess unattachedAccess(Duration timeout) throws InterruptedException {
    return UnattachedAccess.GRANTED;
  }

  /**
   * Works like {@link #unattachedAccess}, but a grant refuses all attachments until {@link
   * #removeUnattachedWriter} is called.
   */
  default UnattachedAccess addUnattachedWriter(Duration timeout) throws InterruptedException {
    return UnattachedAccess.GRANTED;
  }

  /** Reverses {@link #addUnattachedWriter}, once the client has no more requests in flight. */
  default void removeUnattachedWriter() {}

  /**
   * Returns a lock for a device that only this process uses. The lock forgets the last client when
   * the process exits. Other nodes have no record of the last client, so the device must be
   * detached before another node takes over.
   */
  static ExclusiveClientAttachLock processLocal() {
    return processLocal(Claim.NONE, _ -> true);
  }

  /**
   * Returns a lock like {@link #processLocal()}, except that the caller stores the claim, which
   * records the client that last held the array.
   *
   * @param initial the most recent claim
   * @param store stores each new claim. The lock calls this function before it admits a client and
   *     when a client detaches. If the function returns false, the claim was not stored, and the
   *     lock admits only the previous client
   */
  static ExclusiveClientAttachLock processLocal(Claim initial, Predicate<Claim> store) {
    return new ExclusiveClientAttachLock() {
      private final ReentrantLock lock = new ReentrantLock();
      private final AtomicInteger unattachedWriters = new AtomicInteger();
      private volatile Claim last = initial;

      @Override
      public Optional<String> acquire(
          Client client,
          boolean reconnecting,
          Duration timeout,
          Function<Claim, Optional<String>> exclusionReason,
          Runnable onContention) {
        if (client.usesFailover()) {
          return Optional.of("this node does not share the array, so it cannot use failover");
        }
        lock.lock();
        try {
          return unattachedWriters.get() > 0
              ? Optional.of(WRITTEN_BY_OTHERS)
              : claim(client, reconnecting, exclusionReason);
        } finally {
          lock.unlock();
        }
      }

      private Optional<String> claim(
          Client client, boolean reconnecting, Function<Claim, Optional<String>> exclusionReason) {
        // A claim without a holder does not exclude the client, because the lock may simply have
        // forgotten the last holder.
        Optional<String> refusal =
            last.hasNoHolder()
                ? Optional.empty()
                : last.refusalReason(client, reconnecting, exclusionReason);
        if (refusal.isEmpty()) {
          Claim next = last.next(client);
          if (!store.test(next) && !last.holder().id().equals(client.id())) {
            return Optional.of(
                "the node cannot record which host has the array attached; see the node's log");
          }
          last = next;
        }
        return refusal;
      }

      @Override
      public void release(boolean detached) {
        if (detached) {
          last = last.detached();
          boolean _ = store.test(last);
        }
      }

      @Override
      public UnattachedAccess unattachedAccess(Duration timeout) {
        return last.hasActiveHolder() ? UnattachedAccess.RESERVED : UnattachedAccess.GRANTED;
      }

      @Override
      public UnattachedAccess addUnattachedWriter(Duration timeout) {
        lock.lock();
        try {
          UnattachedAccess access = unattachedAccess(timeout);
          if (access == UnattachedAccess.GRANTED) {
            unattachedWriters.incrementAndGet();
          }
          return access;
        } finally {
          lock.unlock();
        }
      }

      @Override
      public void removeUnattachedWriter() {
        unattachedWriters.decrementAndGet();
      }

      @Override
      public Claim lastClaim() {
        return last;
      }

      @Override
      public Optional<Claim> displacingClaim(Client client, Duration timeout) {
        return Optional.of(last).filter(claim -> claim.displaces(client));
      }
    };
  }
}

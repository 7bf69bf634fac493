package io.mirrorctl.volume.state;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Lists the pools and gives access to them. Each pool is listed on a thread of its own, and every
 * call has a timeout, so that a pool that hangs delays no other.
 *
 * <p>Threading: any thread. This object's monitor guards the listings, and is never held during
 * I/O.
 */
public final class PoolInventory {
  /** The time after which a pool that has not returned its listing counts as unavailable. */
  private static final Duration LISTING_TIMEOUT = Duration.ofSeconds(5);

  /** How long a command waits for a pool that was unavailable, in case it has returned. */
  private static final Duration RETURN_TIMEOUT = Duration.ofMillis(300);

  private static final Duration BRIEF_ERROR_TIME = Duration.ofMinutes(2);
  private static final Duration COPY_TIMEOUT = Duration.ofSeconds(1);
  private static final Duration CALL_TIMEOUT = Duration.ofSeconds(60);

  private static final Duration MEASURING_TIMEOUT = Duration.ofMinutes(10);
  private static final Duration MEASURING_POLL_INTERVAL = Duration.ofMillis(500);

  /** An operation on one pool. */
  @FunctionalInterface
  public interface Call<T> {
    T run(Pool pool) throws IOException;
  }

  /** An operation on one pool, without a result. */
  @FunctionalInterface
  public interface Action {
    void run(Pool pool) throws IOException;
  }

  private record Key(String label, UUID uuid) {}

  private static final class Listing {
    KnownPool pool;
    Optional<PoolStatus> status = Optional.empty();
    Optional<PoolStatus> lastKnown = Optional.empty();
    Optional<String> failure = Optional.empty();

    /** The records at the time when the listing in {@link #status} was requested. */
    VolumeRecords.View recordsBefore = new VolumeRecords.View(Map.of());

    Map<UUID, SnapshotRecord> snapshotsBefore = Map.of();

    boolean unanswered;

    /** The time of the first of the consecutive listings that have failed in the same way. */
    long failedMillis;

    boolean inFlight;
    long startMillis;

    /** Completes with the listing that follows the one in flight. */
    @Nullable CompletableFuture<Void> next;

    Listing(KnownPool pool) {
      this.pool = pool;
    }
  }

  private final VolumeHost host;
  private final VolumeRecords records;
  private final SnapshotRecords snapshots;
  private final Env env;
  private final Map<Key, Listing> listings = new LinkedHashMap<>();

  public PoolInventory(VolumeHost host, VolumeRecords records, SnapshotRecords snapshots, Env env) {
    this.host = host;
    this.records = records;
    this.snapshots = snapshots;
    this.env = env;
  }

  /** Returns the latest listings without waiting. */
  public PoolListings cached() {
    return cached(host.pools());
  }

  /**
   * The latest listings, and the records of the snapshots when each listing was requested.
   *
   * @param before the records, by the UUID of the pool and then of the snapshot
   */
  public record SnapshotListings(PoolListings pools, Map<UUID, Map<UUID, SnapshotRecord>> before) {
    public Map<UUID, SnapshotRecord> recordsBefore(UUID pool) {
      return before.getOrDefault(pool, Map.of());
    }
  }

  /** Works like {@link #cached()}, for a caller that compares the listings with snapshots. */
  public SnapshotListings cachedForSnapshots() {
    List<KnownPool> known = host.pools();
    synchronized (this) {
      Map<UUID, Map<UUID, SnapshotRecord>> before = new LinkedHashMap<>();
      track(known).stream()
          .filter(listing -> listing.status.isPresent())
          .forEach(listing -> before.put(listing.pool.uuid(), listing.snapshotsBefore));
      return new SnapshotListings(cached(known), before);
    }
  }

  private PoolListings cached(List<KnownPool> known) {
    synchronized (this) {
      List<Listing> all = track(known);
      List<PoolState> states = new ArrayList<>();
      for (Listing listing : all) {
        UUID uuid = listing.pool.uuid();
        long showing =
            all.stream()
                .filter(other -> other.pool.uuid().equals(uuid) && statusOf(other).isPresent())
                .count();
        states.add(
            new PoolState(
                listing.pool,
                statusOf(listing),
                isOverdue(listing) ? Optional.of("it does not respond") : listing.failure,
                records.drainedPools().contains(uuid),
                showing > 1,
                isLasting(listing),
                host.cluster().isPresent() && (isOverdue(listing) || listing.unanswered)));
      }
      states.sort(Comparator.comparing(state -> state.pool().label()));
      return new PoolListings(states);
    }
  }

  /**
   * Returns the files that were claimed when the latest listings were requested. Such a file may
   * have been removed since, together with its entry.
   */
  public synchronized Set<VolumeFile> claimedWhenListed() {
    Set<VolumeFile> claimed = new HashSet<>();
    listings.forEach((key, listing) ->
        listing.recordsBefore.all().stream()
            .flatMap(VolumeRecord::claimedFiles)
            .filter(file -> file.pool().equals(key.uuid()))
            .forEach(claimed::add));
    return claimed;
  }

  /** Starts to list all pools again. */
  public void poll() {
    List<KnownPool> known = host.pools();
    synchronized (this) {
      for (Listing listing : track(known)) {
        var _ = request(listing);
      }
    }
  }

  /** Lists all pools again, and waits for those that respond. */
  public PoolListings refresh() throws IOException {
    List<KnownPool> known = host.pools();
    List<CompletableFuture<Void>> expected = new ArrayList<>();
    List<CompletableFuture<Void>> unlikely = new ArrayList<>();
    synchronized (this) {
      for (Listing listing : track(known)) {
        if (!isOverdue(listing)) {
          (listing.failure.isEmpty() ? expected : unlikely).add(request(listing));
        }
      }
    }
    boolean _ = Waits.completes(allOf(unlikely), RETURN_TIMEOUT, env);
    boolean _ = Waits.completes(allOf(expected), LISTING_TIMEOUT, env);
    return cached();
  }

  /** Lists one pool again for a copy, and waits only briefly. */
  public PoolListings refresh(UUID pool) throws IOException {
    boolean _ = tryRefresh(pool);
    return cached();
  }

  /** Works like {@link #refresh(UUID)}, and returns whether a new listing has arrived in time. */
  public boolean tryRefresh(UUID pool) throws IOException {
    List<KnownPool> known = host.pools();
    List<CompletableFuture<Void>> expected = new ArrayList<>();
    synchronized (this) {
      for (Listing listing : track(known)) {
        if (listing.pool.uuid().equals(pool) && !isOverdue(listing)) {
          expected.add(request(listing));
        }
      }
    }
    return Waits.completes(allOf(expected), COPY_TIMEOUT, env) && cached().usable(pool).isPresent();
  }

  /** Returns the latest listing of a pool that has succeeded, however old it is. */
  public synchronized Optional<PoolStatus> lastKnown(UUID pool) {
    return listings.values().stream()
        .filter(listing -> listing.pool.uuid().equals(pool))
        .flatMap(listing -> listing.lastKnown.stream())
        .findFirst();
  }

  private static CompletableFuture<Void> allOf(List<CompletableFuture<Void>> futures) {
    return CompletableFuture.allOf(futures.toArray(CompletableFuture<?>[]::new));
  }

  private List<Listing> track(List<KnownPool> known) {
    Set<Key> keys = new HashSet<>();
    for (KnownPool pool : known) {
      var key = new Key(pool.label(), pool.uuid());
      keys.add(key);
      listings.computeIfAbsent(key, _ -> new Listing(pool)).pool = pool;
    }
    listings.keySet().retainAll(keys);
    return List.copyOf(listings.values());
  }

  private Optional<PoolStatus> statusOf(Listing listing) {
    return isOverdue(listing) ? Optional.empty() : listing.status;
  }

  private boolean isLasting(Listing listing) {
    long limit = env.millis() - BRIEF_ERROR_TIME.toMillis();
    return listing.failure.isPresent()
        ? listing.failedMillis <= limit
        : listing.inFlight && listing.startMillis <= limit;
  }

  private boolean isOverdue(Listing listing) {
    return listing.inFlight && env.millis() - listing.startMillis >= LISTING_TIMEOUT.toMillis();
  }

  /** Returns a future that completes with a listing that has not begun before this call. */
  private CompletableFuture<Void> request(Listing listing) {
    CompletableFuture<Void> done = listing.next == null ? new CompletableFuture<>() : listing.next;
    if (listing.inFlight) {
      listing.next = done;
      return done;
    }
    listing.next = null;
    listing.inFlight = true;
    listing.startMillis = env.millis();
    Pool pool = listing.pool.pool();
    env.ioWhenPossible(() -> list(listing, pool, done));
    return done;
  }

  private void list(Listing listing, Pool pool, CompletableFuture<Void> done) {
    VolumeRecords.View before = records.cached();
    Map<UUID, SnapshotRecord> snapshotsBefore = snapshots.cached();
    Optional<PoolStatus> status = Optional.empty();
    Optional<String> failure = Optional.of("its listing failed");
    boolean unanswered = false;
    try {
      status = Optional.of(pool.status());
      failure = Optional.empty();
    } catch (PoolException e) {
      failure = Optional.of(String.valueOf(e.getMessage()));
      // A fault that the server itself reports has no cause on this node.
      unanswered = e.getCause() != null || e.reason() != PoolException.Reason.UNAVAILABLE;
    } finally {
      synchronized (this) {
        if (listing.failure.isEmpty() || listing.unanswered != unanswered) {
          listing.failedMillis = env.millis();
        }
        listing.status = status;
        listing.lastKnown = status.or(() -> listing.lastKnown);
        listing.failure = failure;
        listing.unanswered = unanswered;
        listing.recordsBefore = before;
        listing.snapshotsBefore = snapshotsBefore;
        listing.inFlight = false;
        if (listing.next != null) {
          var _ = request(listing);
        }
      }
      done.complete(null);
    }
  }

  /** Returns a pool in which files can be created and removed. */
  public KnownPool usable(UUID uuid) throws PoolException {
    PoolState state =
        cached()
            .find(uuid)
            .orElseThrow(() ->
                new PoolException(
                    PoolException.Reason.UNAVAILABLE,
                    "no host has the pool with the UUID %s".formatted(uuid)));
    Optional<String> obstacle = PoolListings.obstacle(state);
    if (obstacle.isPresent()) {
      throw new PoolException(
          state.duplicate() ? PoolException.Reason.DUPLICATE : PoolException.Reason.UNAVAILABLE,
          obstacle.get());
    }
    return state.pool();
  }

  /**
   * Fences the departed nodes at a pool, and then runs an operation on it. The operation is
   * repeated while the pool measures its space.
   */
  public <T> T call(UUID uuid, Call<T> call) throws IOException {
    long deadline = env.millis() + MEASURING_TIMEOUT.toMillis();
    while (true) {
      try {
        return callOnce(uuid, call);
      } catch (PoolException e) {
        if (e.reason() != PoolException.Reason.MEASURING || env.millis() >= deadline) {
          throw e;
        }
      }
      Waits.sleep(MEASURING_POLL_INTERVAL, env);
    }
  }

  private <T> T callOnce(UUID uuid, Call<T> call) throws IOException {
    KnownPool known = usable(uuid);
    Map<Integer, Long> departed = host.departedNodes();
    long deadline = env.millis() + CALL_TIMEOUT.toMillis();
    return limited(
        known.label(),
        () -> {
          known.pool().fence(departed);
          if (env.millis() >= deadline) {
            throw noResponse(known.label()); // The caller has given up, and may be cleaning up.
          }
          return call.run(known.pool());
        });
  }

  /** Works like {@link #call}, for an operation without a result. */
  public void run(UUID uuid, Action action) throws IOException {
    boolean _ =
        call(
            uuid,
            pool -> {
              action.run(pool);
              return true;
            });
  }

  /** Runs a task that accesses pools, and stops waiting for it after a timeout. */
  public <T> T limited(String pools, Await.Task<T> task) throws IOException {
    CompletableFuture<T> result = Await.start(env::ioWhenPossible, task);
    if (!Waits.completes(result, CALL_TIMEOUT, env)) {
      throw noResponse(pools);
    }
    return Await.join(result);
  }

  private static PoolException noResponse(String pools) {
    return new PoolException(
        PoolException.Reason.UNAVAILABLE,
        "%s did not respond within %d s".formatted(pools, CALL_TIMEOUT.toSeconds()));
  }

  /** Reads the superblock of a file. */
  public SuperblockReadResult readSuperblock(VolumeFile file) throws IOException {
    return call(
        file.pool(),
        pool -> {
          try (BlockDevice device = pool.open(file.fileName(), new DeviceAccess.ReadOnly())) {
            return MemberMetadata.readSuperblock(device);
          }
        });
  }
}

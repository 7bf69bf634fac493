package io.mirrorctl.core.pool;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Predicate;

/**
 * Decides what fits in one pool; see docs/protocols/space.md. It applies the limits of {@link
 * PoolSpace} to the {@link Sharing} of the pool's files, which it measures in the background and
 * keeps only in memory.
 *
 * <p>Threading: thread-safe. The caller of an admission must exclude other admissions until it has
 * created or enlarged its file.
 */
public final class SpaceLedger {
  private static final System.Logger LOG = System.getLogger(SpaceLedger.class.getName());

  /** How long a request waits for a measurement. It holds locks that other requests need. */
  private static final Duration WAIT = Duration.ofMillis(200);

  /** The time within which a node repeats a request that has waited in vain. */
  private static final Duration REPEAT_TIME = Duration.ofSeconds(3);

  private static final Duration PAUSE_AFTER_FAILURE = Duration.ofMinutes(1);

  /** With this pause between measurements, they take about 1% of the time. */
  private static final int EXTENTS_PER_MILLI_OF_PAUSE = 10;

  /** Other programs can change the sharing without changing the listing. */
  private static final Duration MIN_IDLE_PAUSE = Duration.ofSeconds(30);

  private static final int IDLE_PAUSE_FACTOR = 10;

  /** The share of the capacity by which the used space may have fallen before a refusal. */
  private static final double SETTLED_SHARE = 0.001;

  /**
   * A finished measurement.
   *
   * @param contents the listing with which it began
   * @param foreignBytes the storage of other files when it ended
   */
  private record Measurement(
      Sharing sharing,
      Optional<PoolContents> contents,
      long foreignBytes,
      long startMillis,
      long endMillis) {}

  private final AtomicLong mappedExtents = new AtomicLong();
  private volatile CompletableFuture<Boolean> measuring = CompletableFuture.completedFuture(true);
  private final Map<SnapshotId, Sharing.Link> links = new ConcurrentHashMap<>();
  private volatile long retryMillis = Long.MIN_VALUE;
  private volatile Measurement latest = new Measurement(Sharing.UNKNOWN, Optional.empty(), 0, 0, 0);

  /** The latest temporary image that has been complete, and the latest that has been admitted. */
  private volatile Optional<SnapshotId> complete = Optional.empty();

  private volatile Optional<SnapshotId> admitted = Optional.empty();

  /** Creates a ledger that has measured nothing. */
  public SpaceLedger() {}

  /**
   * Returns the status of the pool, after waiting briefly for a measurement that is due. What has
   * not been measured yet costs nothing here, so that it causes neither a refusal nor an alert.
   */
  public PoolStatus status(PoolStorage storage, int sectorBytes, List<String> disks, Env env)
      throws PoolException {
    PoolContents contents = storage.contents();
    if (contents.reflinks() && measuring.isDone() && isDue(contents, env)) {
      try {
        boolean _ = measure(storage, env);
      } catch (PoolException _) {
        // The failure has been logged, and the listing is valid without a measurement.
      }
    }
    Measurement known = latest;
    Sharing sharing = known.sharing();
    long foreign = Math.min(known.foreignBytes(), sharing.space(contents).foreignBytes());
    return new PoolStatus(
        sectorBytes,
        disks,
        contents.space(
            foreign == 0
                ? contents.allocatedBytes()
                : Math.min(contents.allocatedBytes(), contents.usedBytes() - foreign),
            sharing.charges(contents.stableImages(admitted))),
        contents.files().stream()
            .map(file -> file.withSnapshotBytes(sharing.nextCharge(file)))
            .toList(),
        contents.reflinks(),
        contents.images().stream()
            .map(image -> image.listed().withAddedBytes(sharing.charge(image)))
            .sorted(Comparator.comparing(PoolImage::path))
            .toList());
  }

  /** Returns a lower bound for the blocks that a member shares with no other file. */
  long exclusiveBytes(PoolFile file) {
    return latest.sharing().exclusiveBytes(file);
  }

  private boolean isDue(PoolContents contents, Env env) {
    Measurement known = latest;
    long pause = known.sharing().extents() / EXTENTS_PER_MILLI_OF_PAUSE;
    if (known.contents().equals(Optional.of(contents))) {
      pause = MIN_IDLE_PAUSE.toMillis() + IDLE_PAUSE_FACTOR * pause;
    }
    return env.millis() >= retryMillis
        && !isSweeping(contents)
        && (!covers(known.sharing(), contents) || env.millis() - known.endMillis() >= pause);
  }

  private boolean isSweeping(PoolContents contents) {
    return contents.stableImages(complete).size() < contents.images().size();
  }

  private boolean covers(Sharing sharing, PoolContents contents) {
    return sharing.covers(contents.files(), contents.stableImages(complete));
  }

  /**
   * Checks that the member files may become larger by the given total.
   *
   * @throws PoolException with {@link Reason#NO_SPACE} or {@link Reason#MEASURING}
   */
  public void admitMember(PoolStorage storage, long bytes, Env env) throws PoolException {
    PoolContents contents = storage.contents();
    if (contents.space(contents.imageBytes(), contents.imageBytes()).canPromise(bytes)) {
      return; // It fits even if every block of every member is shared.
    }
    PoolSpace space =
        contents.space(contents.allocatedBytes(), contents.reflinks() ? 0 : contents.imageBytes());
    if (contents.reflinks() && space.canPromise(bytes)) {
      space = measuredSpace(storage, measured -> measured.canPromise(bytes), env);
    }
    checkNotFull(storage, space);
    if (!space.canPromise(bytes)) {
      throw new PoolException(
          Reason.NO_SPACE,
          ("pool %s cannot promise %d MiB more, but at most %d MiB; choose a smaller size,"
                  + " delete snapshots or volumes, or raise the limit with mirrorctl setup --overcommit N")
              .formatted(
                  storage.name(), Math.ceilDiv(bytes, 1 << 20), space.unpromisedBytes() >> 20));
    }
  }

  /**
   * Checks that a build may take the given space, which counts as foreign until it is finished.
   *
   * @param sharedBytes the blocks of a member that the build will keep
   * @param bytes the storage that it will allocate
   * @throws PoolException with {@link Reason#NO_SPACE} or {@link Reason#MEASURING}
   */
  public void admitBuild(PoolStorage storage, long sharedBytes, long bytes, Env env)
      throws PoolException {
    // Overcommitment multiplies what a foreign byte costs.
    Predicate<PoolSpace> fits =
        space ->
            space.canPromise(sharedBytes + (long) (bytes * space.overcommit()))
                && bytes <= space.roomForNewCopiesBytes();
    PoolContents contents = storage.contents();
    if (!fits.test(contents.space(contents.imageBytes(), contents.imageBytes()))
        && !fits.test(measuredSpace(storage, fits, env))) {
      throw new PoolException(
          Reason.NO_SPACE,
          "pool %s cannot spare %d MiB for the copy of a snapshot"
              .formatted(storage.name(), Math.ceilDiv(sharedBytes + bytes, 1 << 20)));
    }
  }

  /** Forgets what is known about the blocks of an image that a build has replaced. */
  public void onReplaced(SnapshotId id) {
    links.remove(id);
    links.values().removeIf(link -> link.previous().equals(Optional.of(id)));
  }

  /** Refuses to begin an image in a pool that would admit none. */
  public static void checkNotFull(PoolStorage storage) throws PoolException {
    checkNotFull(storage, storage.contents().space(0, 0));
  }

  private static void checkNotFull(PoolStorage storage, PoolSpace space) throws PoolException {
    if (space.isFull()) {
      throw new PoolException(
          Reason.NO_SPACE,
          ("pool %s accepts no new or larger files, because at least 90%% of its space is in"
                  + " use; delete snapshots or volumes, trim volumes, or remove other files from its file system")
              .formatted(storage.name()));
    }
  }

  /**
   * Implements {@link PoolImages#progress}. It withholds the digest of a complete image until the
   * image has been admitted, and abandons an image that does not fit.
   */
  public ImageProgress admitImage(PoolStorage storage, ImageSlot slot, SnapshotId id, Env env)
      throws PoolException {
    ImageProgress progress = slot.progress(id);
    if (!progress.isComplete() || admitted.equals(Optional.of(id))) {
      return progress;
    }
    complete = Optional.of(id);
    try {
      PoolSpace space = measuredSpace(storage, PoolSpace::isWithinLimits, env);
      if (space.isWithinLimits()) {
        admitted = complete;
      } else {
        slot.refuse(id, "the pool " + space.refusalOfSnapshot(0).orElseThrow());
      }
      return slot.progress(id);
    } catch (PoolException e) {
      if (e.reason() != Reason.MEASURING) {
        throw e;
      }
      // Nodes give up on an image whose progress does not change.
      long work = mappedExtents.get();
      return new ImageProgress(
          progress.doneBytes() + work, progress.totalBytes() + work, Optional.empty());
    }
  }

  /** Returns a safe bound of the space that either suffices, or is exact enough for a refusal. */
  private PoolSpace measuredSpace(PoolStorage storage, Predicate<PoolSpace> suffices, Env env)
      throws PoolException {
    Measurement known = latest;
    // A long measurement can end between two requests that wait for it.
    long duration = known.endMillis() - known.startMillis();
    boolean isRecent =
        duration >= WAIT.toMillis() / 2
            && env.millis() - known.endMillis() <= duration + REPEAT_TIME.toMillis()
            && isSettled(known, storage.contents());
    boolean isCurrent = isRecent || measure(storage, env);

    known = latest;
    PoolContents contents = storage.contents();
    PoolSpace space = known.sharing().space(contents);
    if (suffices.test(space)
        ? known.sharing().knows(contents.stableImages(complete))
        : (isCurrent && isSettled(known, contents))) {
      return space;
    }
    throw new PoolException(
        Reason.MEASURING,
        "pool %s is still measuring its space; try again".formatted(storage.name()));
  }

  /**
   * Only root can wait until XFS has freed a removed file, so a refusal waits while the used space
   * falls.
   */
  private boolean isSettled(Measurement known, PoolContents now) {
    return covers(known.sharing(), now)
        && known
            .contents()
            .filter(
                then -> then.usedBytes() - now.usedBytes() <= now.capacityBytes() * SETTLED_SHARE)
            .isPresent();
  }

  /** Starts a measurement unless one is running, and returns whether it has succeeded in time. */
  private boolean measure(PoolStorage storage, Env env) throws PoolException {
    CompletableFuture<Boolean> running = startUnlessRunning(storage, env);
    try {
      return Await.completesWithin(running, WAIT) && Await.join(running);
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      return false;
    } catch (IOException e) {
      throw e instanceof PoolException failure
          ? failure
          : new PoolException(Reason.FAILED, e.toString(), e);
    }
  }

  private synchronized CompletableFuture<Boolean> startUnlessRunning(PoolStorage storage, Env env) {
    if (measuring.isDone()) {
      long now = env.millis();
      measuring = Await.start(env::ioWhenPossible, () -> measureNow(storage, now, env));
    }
    return measuring;
  }

  /** Returns false if a file was renamed or removed in the meantime. */
  private boolean measureNow(PoolStorage storage, long start, Env env) throws PoolException {
    storage.reclaim(false);
    Measurement known = latest;
    PoolContents before = storage.contents();
    Sharing sharing;
    try {
      sharing =
          known
              .sharing()
              .remeasure(
                  storage, before.files(), before.stableImages(complete), links, mappedExtents);
    } catch (PoolException e) {
      if (e.reason() == Reason.NO_SUCH_FILE) {
        return false;
      }
      if (e.reason() != Reason.UNAVAILABLE) {
        retryMillis = env.millis() + PAUSE_AFTER_FAILURE.toMillis();
        LOG.log(Level.WARNING, "cannot measure the space of snapshots: {0}", e.getMessage());
      }
      throw e;
    }
    if (before.files().stream().anyMatch(sharing::hasSurplus)) {
      storage.reclaim(true);
    }
    PoolContents after = storage.contents();
    // The blocks of files that were not measured would look foreign.
    boolean isWhole = !isSweeping(before) && !isSweeping(after) && covers(sharing, after);
    long foreign = isWhole ? sharing.space(after).foreignBytes() : known.foreignBytes();
    latest = new Measurement(sharing, Optional.of(before), foreign, start, env.millis());
    return true;
  }
}

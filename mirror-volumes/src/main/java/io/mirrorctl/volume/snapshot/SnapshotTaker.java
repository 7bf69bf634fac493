package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.SnapshotHold.Obstacle;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.ImageProgress;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.Waits;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/**
 * The steps that turn the record of a new snapshot into finished images; see
 * docs/protocols/snapshots.md. The caller cleans up after a failure.
 *
 * <p>Threading: one thread, for one snapshot.
 */
public final class SnapshotTaker {
  /** How long a snapshot waits for a condition that should end soon, such as a takeover. */
  public static final Duration RETRY_TIME = Duration.ofSeconds(45);

  public static final Backoff RETRY = new Backoff(Duration.ofMillis(200), Duration.ofSeconds(4));

  /** How long the I/O of the volume waits for the pools. */
  private static final Duration ACTIVATION_TIMEOUT = Duration.ofSeconds(2);

  private static final Backoff POLL = new Backoff(Duration.ofMillis(20), Duration.ofMillis(500));

  /** How long the pools may work on an image without any progress. */
  private static final Duration STALL_TIMEOUT = Duration.ofMinutes(5);

  private final PoolInventory pools;
  private final SnapshotRecords records;
  private final Env env;
  private final SnapshotRecord record;
  private final SnapshotId id;
  private final MirrorArray array;
  private final List<VolumeFile> sources;

  /** The time of the snapshot, once the pools have been asked to activate it. */
  private Optional<Instant> time = Optional.empty();

  private Optional<IOException> activationFailure = Optional.empty();

  private boolean isLate;

  private boolean isFinishing;

  /**
   * Creates the steps for a record that has been stored.
   *
   * @param sources the members beside which the copies are stored
   */
  SnapshotTaker(
      VolumeContext context,
      SnapshotRecords records,
      SnapshotRecord record,
      MirrorArray array,
      List<VolumeFile> sources) {
    this.pools = context.pools();
    this.records = records;
    this.env = context.env();
    this.record = record;
    this.id = record.id();
    this.array = array;
    this.sources = sources;
  }

  /** Takes the snapshot, and records it as ready. */
  void run() throws IOException {
    for (VolumeFile source : sources) {
      prepare(source);
    }
    hold();
    awaitImages();
    finish();
  }

  /** Returns whether {@link #run} has failed only because its hold took too long. */
  boolean isWorthRepeating() {
    return isLate && record.equals(records.cached().get(id.uuid()));
  }

  /** Returns whether {@link #run} has asked a pool to give its image the final name. */
  boolean mayHaveFinishedAnImage() {
    return isFinishing;
  }

  private void prepare(VolumeFile source) throws IOException {
    long deadline = env.millis() + RETRY_TIME.toMillis();
    for (Duration delay = RETRY.first(); ; delay = RETRY.after(delay)) {
      try {
        pools.run(
            source.pool(),
            pool ->
                pool.images()
                    .prepare(id, source.fileName(), record.sizeBytes(), record.sectorBytes()));
        return;
      } catch (PoolException e) {
        // The reconciler is about to discard the image of an interrupted snapshot.
        if (e.reason() != PoolException.Reason.IN_USE || env.millis() >= deadline) {
          throw failure(source.pool(), e);
        }
      }
      Waits.sleep(delay, env);
    }
  }

  /** Activates all images at one point in time. Only a hold that has activated none is retried. */
  private void hold() throws IOException {
    long deadline = env.millis() + RETRY_TIME.toMillis();
    for (Duration delay = RETRY.first(); ; delay = RETRY.after(delay)) {
      checkWanted();
      checkSources();
      List<PoolImages> targets = new ArrayList<>();
      for (VolumeFile source : sources) {
        targets.add(pools.usable(source.pool()).pool().images());
      }
      Optional<Obstacle> obstacle =
          array.control().snapshotHold().onAllNodes(() -> activate(targets));
      if (activationFailure.isPresent()) {
        throw activationFailure.get();
      }
      if (obstacle.isEmpty()) {
        return;
      }
      if (time.isPresent() || obstacle.get() == Obstacle.UNSUPPORTED || env.millis() >= deadline) {
        isLate = time.isPresent() && obstacle.get() == Obstacle.TIMEOUT;
        throw SnapshotRules.refusal(id, obstacle.get());
      }
      Waits.sleep(delay, env);
    }
  }

  private void checkSources() throws ArrayException {
    MemberView members = MemberView.of(array);
    if (!SnapshotRules.sources(sources, members).equals(sources)
        || members.sizeBytes() != record.sizeBytes()) {
      throw SnapshotRules.refusal(id, Obstacle.MEMBER);
    }
    SnapshotRules.checkContent(id, array);
  }

  /** Runs while no node has a request in flight. */
  private void activate(List<PoolImages> targets) {
    try {
      checkSources();
      Instant now = Instant.ofEpochMilli(env.wallClock().millis());
      time = Optional.of(now);
      List<CompletableFuture<Boolean>> replies =
          targets.stream()
              .map(target ->
                  Await.start(
                      env::ioWhenPossible,
                      () -> {
                        target.activate(id, now);
                        return true;
                      }))
              .toList();
      boolean _ =
          Waits.completes(
              CompletableFuture.allOf(replies.toArray(CompletableFuture<?>[]::new)),
              ACTIVATION_TIMEOUT,
              env);
      for (int i = 0; i < replies.size(); i++) {
        checkActivated(sources.get(i).pool(), replies.get(i));
      }
    } catch (IOException e) {
      activationFailure = Optional.of(e);
    }
  }

  private void checkActivated(UUID pool, CompletableFuture<Boolean> reply) throws IOException {
    if (!reply.isDone()) {
      isLate = true;
      throw SnapshotRules.refusal(
          id,
          "%s did not respond within %d s; try again"
              .formatted(pools.cached().label(pool), ACTIVATION_TIMEOUT.toSeconds()));
    }
    try {
      boolean _ = Await.join(reply);
    } catch (PoolException e) {
      throw failure(pool, e);
    }
  }

  /** Waits until all images and manifests are durable, and compares the manifests. */
  private void awaitImages() throws IOException {
    List<ImageProgress> last = List.of();
    long changedMillis = env.millis();
    for (Duration delay = POLL.first(); ; delay = POLL.after(delay)) {
      List<ImageProgress> all = new ArrayList<>();
      for (UUID holder : record.pools()) {
        try {
          all.add(pools.call(holder, pool -> pool.images().progress(id)));
        } catch (PoolException e) {
          throw failure(holder, e);
        }
      }
      if (all.stream().allMatch(ImageProgress::isComplete)) {
        if (all.stream().map(ImageProgress::digest).distinct().count() > 1) {
          throw SnapshotRules.refusal(
              id,
              "the members differ; run mirrorctl check %s, and try again".formatted(id.volume()));
        }
        return;
      }
      if (!all.equals(last)) {
        last = all;
        changedMillis = env.millis();
      } else if (env.millis() - changedMillis >= STALL_TIMEOUT.toMillis()) {
        throw SnapshotRules.refusal(
            id,
            "its pools have made no progress for %d minutes; check their disks"
                .formatted(STALL_TIMEOUT.toMinutes()));
      }
      checkWanted();
      Waits.sleep(delay, env);
    }
  }

  /** Gives the images their final names. With the first one, the snapshot exists. */
  private void finish() throws IOException {
    // A delete that comes after this check finds the images in the pools.
    var _ = records.latest();
    checkWanted();
    isFinishing = true;
    List<IOException> failures = new ArrayList<>();
    for (UUID holder : record.pools()) {
      try {
        pools.run(holder, pool -> pool.images().finish(id));
      } catch (InterruptedIOException e) {
        throw e;
      } catch (IOException e) {
        failures.add(failure(holder, e));
      }
    }
    if (failures.size() == record.pools().size()) {
      throw failures.getFirst();
    }
    SnapshotRecord ready =
        record.withState(State.READY).withTime(time.orElseThrow().toEpochMilli());
    records.change(id.uuid(), now -> now.map(one -> one.state() == State.CREATING ? ready : one));
  }

  /** Throws if the snapshot has been deleted, or if another node has taken it over. */
  private void checkWanted() throws IOException {
    if (!record.equals(records.current().get(id.uuid()))) {
      throw SnapshotRules.refusal(
          id, "it was deleted, or this node left the cluster, during the operation");
    }
  }

  private ArrayException failure(UUID pool, IOException cause) {
    return ArrayException.failed(
        "%s cannot be taken in %s: %s"
            .formatted(id.label(), pools.cached().label(pool), cause.getMessage()),
        cause);
  }
}

package io.mirrorctl.core.array.internal.ownership;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import io.mirrorctl.core.format.OwnershipRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * The manager of the ownership records (claims) on the members. The claims show which nodes use the
 * array. Their purpose is to warn nodes outside the cluster that the array is in use
 * (docs/reference/formats.md, decision 8). A node is outside the cluster if it uses another
 * ZooKeeper ensemble or opens the array for exclusive use.
 *
 * <p>A member stays in the array even if its claim cannot be written, because claims guard against
 * operator mistakes rather than failing disks.
 *
 * <p>The protection has limits. If two nodes both check for claims before either writes its own,
 * the conflict goes undetected until the next renewal. When a node takes the array from an inactive
 * owner, the old owner may still have writes in flight. The old owner can also keep writing until
 * it next checks the claims. A node that was started on cloned disks is detected only while another node is using the array. A member has no claims if its sectors are larger than 4096 bytes
 * or if it has no space for the record. Spares carry no claims, because a hung spare must not delay
 * a takeover.
 *
 * <p>Threading: {@link #take}, {@link #begin} and {@link #release} must be called sequentially; the
 * other methods may be called at any time.
 */
public final class OwnershipClaimManager {
  private static final System.Logger LOG = System.getLogger(OwnershipClaimManager.class.getName());

  /** The interval at which a node renews its claim. */
  static final int INTERVAL_MILLIS = 2000;

  /** The shorter renewal interval that is used briefly while another node waits for a renewal. */
  private static final int SHORT_MILLIS = 200;

  /**
   * How long to wait for in-flight renewals when releasing ownership. The value equals the timeout
   * for a member disk.
   */
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(30);

  private final MemberSetManager members;
  private final MetadataAreaLocator areas;
  private final DiskIdentityMonitor expected;
  private final UUID array;
  private final int slot;
  private final ClusterPort.Claimant claimant;
  private final ArrayOwnerIdentity owner;
  private final Env env;
  private final OwnerLivenessMonitor watch;
  private final AtomicLong counter = new AtomicLong();

  /**
   * The members on which this node has written its claim. If another cluster overwrites one of
   * these claims, this node loses ownership of the array.
   */
  private final Set<Member> marked = ConcurrentHashMap.newKeySet();

  private final Set<Member> failing = ConcurrentHashMap.newKeySet();

  /** The claim renewals that are in flight. Guarded by this. */
  private final List<CompletableFuture<Void>> renewalsInFlight = new ArrayList<>();

  private final Set<Member> busy = ConcurrentHashMap.newKeySet();
  private @Nullable ScheduledFuture<?> ticks;
  private boolean ended;
  private boolean taken;
  private volatile boolean overruled;

  /** The location of a member's claim blocks. */
  private record ClaimLocation(MirrorLeg leg, OwnershipClaimArea area) {
    Member member() {
      return leg.member();
    }

    List<OwnershipClaimReadResult> read() throws IOException {
      return area.read(member().device());
    }

    void write(OwnershipRecord block, Set<WriteOption> options) throws IOException {
      area.write(member().device(), block, options);
    }
  }

  /** A claim of another owner. */
  private record ForeignClaim(
      ClaimLocation place,
      int slot,
      OwnershipClaimReadResult read,
      OwnerLivenessMonitor.ClaimState sight) {}

  /**
   * Creates the manager for an array's ownership records.
   *
   * @param claimant notified once, with the reason, when another owner is also using the array;
   *     nothing may be written after the notification
   */
  public OwnershipClaimManager(
      UUID uuid,
      MemberSetManager members,
      MetadataAreaLocator areas,
      DiskIdentityMonitor expected,
      ClusterPort cluster,
      Env env,
      ClusterPort.Claimant claimant) {
    this.members = members;
    this.areas = areas;
    this.expected = expected;
    this.array = uuid;
    this.slot = cluster.slot();
    this.claimant = claimant;
    this.owner = claimant.owner();
    this.env = env;
    this.watch = new OwnerLivenessMonitor(array, owner, env::millis);
  }

  /**
   * Returns whether another owner has taken the array, in which case its members must not be
   * modified.
   */
  public boolean isOverruled() {
    return overruled;
  }

  /**
   * Checks that no other owner is using the array, and durably writes this node's ownership record
   * (claim) to all members. Must be called before this node writes anything else.
   *
   * @param alone whether this is the only node of its ZooKeeper ensemble that uses the array. If
   *     true, any other claims of the ensemble were left by dead nodes
   * @param force whether to take the array from an inactive owner
   * @return notices for the operator
   * @throws ArrayException if this node may not take the array; nothing has been changed in that
   *     case
   */
  public List<String> take(boolean alone, boolean force) throws IOException {
    List<ClaimLocation> places = locations();
    if (places.stream().noneMatch(place -> place.leg().receives())) {
      return List.of(
          "its members have no room for an ownership record, so nothing prevents a node"
              + " outside this cluster's ZooKeeper ensemble from using them too");
    }
    List<String> notices = new ArrayList<>();
    for (ForeignClaim silent : foreign(places)) {
      if (!silent.place().leg().receives()) {
        continue; // This disk holds no data of the array, and its claim may be long out of date.
      }
      if (alone && !force) {
        throw ArrayException.refused(silenceText(silent))
            .withRemedy(ArrayException.Remedy.OPERATOR);
      }
      notices.add(
          "taken from %s, which has stopped renewing its claim".formatted(describeOwner(silent)));
    }
    Optional<ForeignClaim> other = rival(readForeignClaims(places));
    if (other.isEmpty()) {
      taken = true;
      other = mark(places, alone);
      if (other.isEmpty()) {
        other = rival(readForeignClaims(places));
      }
    }
    if (other.isPresent()) {
      release();
      throw ArrayException.refused(livingText(other.get()))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    return notices;
  }

  /**
   * Returns the claim of a rival owner, if there is one. A rival is an owner that started to use
   * the array at the same time as this node. If two owners start at the same time, both detect the
   * conflict.
   */
  private static Optional<ForeignClaim> rival(List<ForeignClaim> found) {
    return found.stream()
        .filter(one -> !one.place().leg().isFaulty())
        .filter(one -> one.sight() != OwnerLivenessMonitor.ClaimState.SILENT)
        .findFirst();
  }

  /**
   * Returns the ownership records that were written by clusters on other ZooKeeper ensembles. This
   * method first waits until it is certain that none of these records is still being renewed.
   */
  private List<ForeignClaim> foreign(List<ClaimLocation> places) throws IOException {
    while (true) {
      List<ForeignClaim> found = readForeignClaims(places);
      for (ForeignClaim one : found) {
        if (one.sight() == OwnerLivenessMonitor.ClaimState.LIVING) {
          throw ArrayException.refused(livingText(one)).withRemedy(ArrayException.Remedy.OPERATOR);
        }
      }
      if (found.stream().allMatch(one -> one.sight() == OwnerLivenessMonitor.ClaimState.SILENT)) {
        return found;
      }
      OwnerLivenessMonitor.sleepUntilNextPoll(env, "another owner is using the array");
    }
  }

  private List<ForeignClaim> readForeignClaims(List<ClaimLocation> places) throws IOException {
    List<ForeignClaim> found = new ArrayList<>();
    IOException failure = null;
    boolean looked = false;
    for (ClaimLocation place : places) {
      try {
        long asked = watch.now();
        found.addAll(foreign(place, asked, place.read()));
        looked |= !place.leg().isFaulty();
      } catch (IOException e) {
        failure = e;
      }
    }
    if (!looked && failure != null) {
      throw failure;
    }
    return found;
  }

  private List<ForeignClaim> foreign(
      ClaimLocation place, long asked, List<OwnershipClaimReadResult> reads) {
    List<ForeignClaim> found = new ArrayList<>();
    List<OwnerLivenessMonitor.ClaimState> sights =
        watch.observe(place.member().uuid(), asked, reads);
    for (int number = 0; number < reads.size(); number++) {
      if (sights.get(number) != OwnerLivenessMonitor.ClaimState.NOTHING) {
        found.add(new ForeignClaim(place, number, reads.get(number), sights.get(number)));
      }
    }
    return found;
  }

  /**
   * Writes this node's claim and releases the claims of departed nodes. If another owner's claim
   * has appeared since the last check, this method stops and returns that claim.
   */
  private Optional<ForeignClaim> mark(List<ClaimLocation> places, boolean alone)
      throws IOException {
    IOException failure = null;
    boolean done = false;
    for (ClaimLocation place : places) {
      // Skip members that receive no writes, so that a hung request on one of them cannot delay
      // this node.
      if (!place.leg().receives()) {
        continue;
      }
      try {
        long asked = watch.now();
        List<OwnershipClaimReadResult> reads = place.read();
        Optional<ForeignClaim> came = rival(foreign(place, asked, reads));
        if (came.isPresent()) {
          return came;
        }
        for (int number = 0; number < reads.size(); number++) {
          OwnershipClaimReadResult read = reads.get(number);
          boolean gone = watch.isForeign(read) || (alone && watch.isHeldByOwn(read));
          if (gone && number != slot) {
            place.write(block(number, OwnershipRecord.State.RELEASED), WriteOption.NONE);
          }
        }
        place.write(block(slot, OwnershipRecord.State.HELD), WriteOption.NONE);
        place.member().flush();
        marked.add(place.member());
        done = true;
      } catch (IOException e) {
        failure = e;
        failed(place, e);
      }
    }
    if (!done) {
      throw failure;
    }
    return Optional.empty();
  }

  /** Starts renewing this node's claim periodically and checking for other owners. */
  public void begin() {
    ticks =
        env.repeat("renew the ownership record", Duration.ofMillis(INTERVAL_MILLIS), this::renew);
  }

  /**
   * Renews the claims more often for a short time. A joining node watches for these renewals to
   * verify that it uses the same disks.
   */
  public void renewFrequently() {
    for (int millis = SHORT_MILLIS; millis < INTERVAL_MILLIS; millis += SHORT_MILLIS) {
      Future<?> _ = env.timer().schedule(() -> renew(), millis, TimeUnit.MILLISECONDS);
    }
  }

  /**
   * Renews the ownership record (claim) on all members concurrently, so that a hung member does not
   * delay the others.
   */
  private void renew() {
    long _ = counter.incrementAndGet();
    for (ClaimLocation place : locations()) {
      if (place.leg().isFaulty()) {
        // What happens to a faulty member's disk does not concern this array.
        marked.remove(place.member());
      } else if (place.leg().receives() && busy.add(place.member())) {
        start(place);
      }
    }
  }

  /**
   * Reads the claims immediately, because another process has modified a member and may have
   * claimed the array.
   */
  public void checkNow() {
    for (ClaimLocation place : locations()) {
      if (place.leg().receives() && busy.add(place.member())) {
        renew(place);
      }
    }
  }

  private synchronized void start(ClaimLocation place) {
    renewalsInFlight.removeIf(CompletableFuture::isDone);
    if (ended) {
      busy.remove(place.member());
      return;
    }
    try {
      renewalsInFlight.add(CompletableFuture.runAsync(() -> renew(place), env.io()));
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      busy.remove(place.member());
    }
  }

  private void renew(ClaimLocation place) {
    try {
      long asked = watch.now();
      List<OwnershipClaimReadResult> reads = place.read();
      OwnershipClaimReadResult own = reads.get(slot);
      List<ForeignClaim> others = foreign(place, asked, reads);
      if (watch.isForeign(own) && marked.contains(place.member())) {
        overrule(
            "the ownership record on %s shows that the array was taken by %s"
                .formatted(place.member(), OwnerLivenessMonitor.describeOwner(own)));
        return;
      }
      if (marked.contains(place.member()) && !watch.isHeldByOwn(own)) {
        expected.check(place.leg(), DiskIdentityMonitor.CheckLevel.CLOSE);
      }
      boolean unknown = false;
      for (ForeignClaim other : others) {
        switch (other.sight()) {
          case LIVING -> {
            overrule(livingText(other));
            return;
          }
          case SILENT -> releaseObsolete(other);
          case UNKNOWN, NOTHING -> unknown |= other.slot() == slot;
        }
      }
      // An unknown claim in this node's slot is not overwritten yet. Such a claim is left over on a
      // member that has only just been added.
      if (!unknown) {
        place.write(block(slot, OwnershipRecord.State.HELD), WriteOption.NONE);
        marked.add(place.member());
      }
      failing.remove(place.member());
    } catch (IOException e) {
      failed(place, e);
    } finally {
      busy.remove(place.member());
    }
  }

  private void releaseObsolete(ForeignClaim other) throws IOException {
    LOG.log(
        Level.INFO,
        "{0}: found an obsolete ownership claim by {1}",
        other.place().member(),
        describeOwner(other));
    if (other.slot() != slot) {
      other.place().write(block(other.slot(), OwnershipRecord.State.RELEASED), WriteOption.NONE);
    }
  }

  private void overrule(String reason) {
    synchronized (this) {
      if (ended || overruled) {
        return;
      }
      overruled = true;
    }
    LOG.log(Level.ERROR, "array {0}: {1}", array, reason);
    claimant.overruled(reason);
  }

  private void failed(ClaimLocation place, IOException e) {
    // If the device is closed, this node has already stopped using the array.
    boolean over = DeviceException.kindOf(e) == IoFailure.CLOSED;
    if (!over && failing.add(place.member())) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot update the ownership record: {1}",
          place.member(),
          e.getMessage());
    }
  }

  /**
   * Marks a dead node's ownership record as released, after that node's slot has been taken over.
   */
  public void adopted(int dead) {
    for (ClaimLocation place : locations()) {
      if (place.leg().receives() && taken && !overruled) {
        try {
          place.write(block(dead, OwnershipRecord.State.RELEASED), WriteOption.NONE);
        } catch (IOException e) {
          failed(place, e);
        }
      }
    }
  }

  /**
   * Stops the renewals and marks this node's claim as released. The release is the node's last
   * write to the array.
   */
  public void release() {
    List<CompletableFuture<Void>> last;
    synchronized (this) {
      ended = true;
      last = List.copyOf(renewalsInFlight);
    }
    if (ticks != null) {
      ticks.cancel(false);
    }
    CompletableFuture<Void> all =
        CompletableFuture.allOf(last.toArray(CompletableFuture<?>[]::new));
    Future<?> limit =
        env.timer()
            .schedule(() -> all.complete(null), RELEASE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
    // A renewal may have failed, for example for lack of memory.
    all.exceptionally(_ -> null).join();
    limit.cancel(false);
    if (!taken || overruled) {
      return;
    }
    taken = false;
    for (ClaimLocation place : locations()) {
      boolean hangs = busy.contains(place.member());
      if (marked.contains(place.member()) && place.leg().receives() && !hangs) {
        try {
          place.write(block(slot, OwnershipRecord.State.RELEASED), WriteOption.ONLY_DURABLE);
        } catch (IOException e) {
          failed(place, e);
        }
      }
    }
  }

  private List<ClaimLocation> locations() {
    List<ClaimLocation> places = new ArrayList<>();
    for (MirrorLeg leg : members.current().legs()) {
      Optional<OwnershipClaimArea> own =
          areas.claimArea(leg.member()).filter(area -> slot < area.slots());
      own.ifPresent(area -> places.add(new ClaimLocation(leg, area)));
    }
    return places;
  }

  private OwnershipRecord block(int of, OwnershipRecord.State state) {
    return new OwnershipRecord(
        array,
        of,
        owner,
        state,
        claimant.epoch(),
        INTERVAL_MILLIS,
        counter.get(),
        env.wallClock().millis());
  }

  private static String describeOwner(ForeignClaim found) {
    return OwnerLivenessMonitor.describeOwner(found.read());
  }

  private String livingText(ForeignClaim found) {
    boolean otherEnsemble =
        OwnerLivenessMonitor.block(found.read())
            .filter(b -> b.owner().cluster().isEmpty())
            .isEmpty();
    return ("%s is in use by %s%s, which is still renewing its claim on the disk; stop the"
            + " array there first, because --force does not override an active claim")
        .formatted(
            found.place().member(),
            describeOwner(found),
            otherEnsemble ? ", through a different ZooKeeper ensemble from this node's" : "");
  }

  private static String silenceText(ForeignClaim found) {
    String last =
        OwnerLivenessMonitor.block(found.read())
            .map(block -> ", last at %s by its clock".formatted(time(block)))
            .orElse("");
    return ("%s says that it is in use by %s, not through this node's ZooKeeper ensemble;"
            + " the claim was not renewed for %d s%s. Use the owner's ensemble, or first make"
            + " sure that the owner is stopped: --force takes the array, which destroys data"
            + " if the owner is only paused or disconnected and later resumes")
        .formatted(
            found.place().member(),
            describeOwner(found),
            TimeUnit.MILLISECONDS.toSeconds(
                OwnerLivenessMonitor.silenceTimeoutMillis(found.read())),
            last);
  }

  private static Instant time(OwnershipRecord block) {
    return Instant.ofEpochSecond(block.writtenMillis() / 1000);
  }
}

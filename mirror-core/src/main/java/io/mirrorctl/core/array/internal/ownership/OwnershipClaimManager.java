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
 * array. The purpose of a claim is to warn nodes outside the cluster that the array is in use
 * (docs/reference/formats.md, decision 8). A node is outside the cluster if it uses another
 * ZooKeeper ensemble or opens the array for exclusive use.
 *
 * <p>A member stays in the array even if its claim cannot be written, because claims guard against
 * operator mistakes rather than failing disks.
 *
 * <p>The protection has limits. If two nodes both check for claims before either writes its own,
 * the conflict goes undetected until the next renewal. When a node takes the array from an inactive
 * owner, the old owner may still have writes in flight. The old owner can also keep writing until
 * it next checks the claims. A node that was started on cloned disks is detected only while another
 * node is using the array. A member has no claims if its sectors are larger than 4096 bytes or if
 * it has no space for the record. Spares carry no claims, because a hung spare must not delay a
 * takeover.
 *
 * <p>Threading: {@link #acquire}, {@link #startRenewing} and {@link #release} must be called
 * sequentially; the other methods may be called at any time.
 */
public final class OwnershipClaimManager {
  private static final System.Logger LOG = System.getLogger(OwnershipClaimManager.class.getName());

  /** The interval at which a node renews its claim. */
  static final int RENEWAL_INTERVAL_MILLIS = 2000;

  /** The shorter renewal interval that is used briefly while another node waits for a renewal. */
  private static final int FAST_RENEWAL_INTERVAL_MILLIS = 200;

  /**
   * The maximum time to wait for in-flight renewals when releasing ownership. The value equals the
   * timeout for a member disk.
   */
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(30);

  private final MemberSetManager members;
  private final MetadataAreaLocator areas;
  private final DiskIdentityMonitor identityMonitor;
  private final UUID array;
  private final int slot;
  private final ClusterPort cluster;
  private final ClusterPort.Claimant claimant;
  private final ArrayOwnerIdentity owner;
  private final Env env;
  private final OwnerLivenessMonitor liveness;
  private final AcknowledgedClaims acknowledged;
  private final AtomicLong renewalCount = new AtomicLong();

  /**
   * The members on which this node has written its claim. If another cluster overwrites one of
   * these claims, this node loses ownership of the array.
   */
  private final Set<Member> claimedMembers = ConcurrentHashMap.newKeySet();

  private final Set<Member> failingMembers = ConcurrentHashMap.newKeySet();

  /** The claim renewals that are in flight. Guarded by this object's monitor. */
  private final List<CompletableFuture<Void>> renewalsInFlight = new ArrayList<>();

  private final Set<Member> renewingMembers = ConcurrentHashMap.newKeySet();
  private @Nullable ScheduledFuture<?> renewalTask;
  private boolean stopped;
  private boolean acquired;
  private volatile boolean ownershipLost;

  /** The location of the ownership records on a member. */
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

  /** An ownership record that was written by a node outside this cluster. */
  private record ForeignClaim(
      ClaimLocation location,
      int slot,
      OwnershipClaimReadResult read,
      OwnerLivenessMonitor.ClaimState state) {}

  /**
   * Creates the manager for an array's ownership records.
   *
   * @param claimant notified once, with the reason, when another owner is also using the array;
   *     this node must not write anything after the notification
   */
  public OwnershipClaimManager(
      UUID uuid,
      MemberSetManager members,
      MetadataAreaLocator areas,
      DiskIdentityMonitor identityMonitor,
      ClusterPort cluster,
      Env env,
      ClusterPort.Claimant claimant) {
    this.members = members;
    this.areas = areas;
    this.identityMonitor = identityMonitor;
    this.array = uuid;
    this.slot = cluster.slot();
    this.cluster = cluster;
    this.claimant = claimant;
    this.owner = claimant.owner();
    this.env = env;
    this.liveness = new OwnerLivenessMonitor(array, owner, env::millis);
    this.acknowledged = new AcknowledgedClaims(env);
  }

  /**
   * Returns whether another owner has taken the array, in which case this node must not modify the
   * members.
   */
  public boolean isOwnershipLost() {
    return ownershipLost;
  }

  /**
   * Checks that no other owner is using the array, and durably writes this node's ownership record
   * (claim) to all members. Must be called before this node writes anything else.
   *
   * @param alone whether this is the only node of its ZooKeeper ensemble that uses the array. If
   *     true, any other claims of the ensemble were left by dead nodes
   * @param force whether to take the array from an inactive owner
   * @return notices for the operator
   * @throws ArrayException if this node is not allowed to take the array; nothing has been changed
   *     in that case
   */
  public List<String> acquire(boolean alone, boolean force) throws IOException {
    List<ClaimLocation> locations = locations();
    if (locations.stream().noneMatch(location -> location.leg().receivesWrites())) {
      return List.of(
          "its members have no room for an ownership record, so nothing prevents a node"
              + " outside this cluster's ZooKeeper ensemble from using them too");
    }
    List<String> notices = new ArrayList<>();
    for (ForeignClaim silent : findForeignClaims(locations)) {
      if (!silent.location().leg().receivesWrites()) {
        continue; // This disk holds no data of the array, and its claim may be long out of date.
      }
      if (alone && !force) {
        throw ArrayException.refused(silentClaimMessage(silent))
            .offering(ArrayException.Option.FORCE)
            .withRemedy(ArrayException.Remedy.OPERATOR);
      }
      notices.add(
          "taken from %s, which has stopped renewing its claim".formatted(describeOwner(silent)));
    }
    Optional<ForeignClaim> other = findRival(readForeignClaims(locations));
    if (other.isEmpty()) {
      acquired = true;
      other = writeClaims(locations, alone);
      if (other.isEmpty()) {
        other = findRival(readForeignClaims(locations));
      }
    }
    if (other.isPresent()) {
      release();
      throw ArrayException.refused(liveClaimMessage(other.get()))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    return List.copyOf(notices);
  }

  /**
   * Returns the claim of a rival owner, if there is one. A rival is an owner that started to use
   * the array at the same time as this node. If two owners start at the same time, both detect the
   * conflict.
   */
  private static Optional<ForeignClaim> findRival(List<ForeignClaim> found) {
    return found.stream()
        .filter(one -> !one.location().leg().isFaulty())
        .filter(one -> one.state() != OwnerLivenessMonitor.ClaimState.SILENT)
        .findFirst();
  }

  /**
   * Returns the ownership records that were written by clusters on other ZooKeeper ensembles. This
   * method first waits until it is certain that none of these records is still being renewed. If
   * one of the records is renewed, this method throws an exception.
   */
  private List<ForeignClaim> findForeignClaims(List<ClaimLocation> locations) throws IOException {
    while (true) {
      List<ForeignClaim> found = readForeignClaims(locations);
      for (ForeignClaim one : found) {
        if (one.state() == OwnerLivenessMonitor.ClaimState.LIVE) {
          throw ArrayException.refused(liveClaimMessage(one))
              .withRemedy(ArrayException.Remedy.OPERATOR);
        }
      }
      if (found.stream().allMatch(one -> one.state() == OwnerLivenessMonitor.ClaimState.SILENT)) {
        return found;
      }
      OwnerLivenessMonitor.sleepUntilNextPoll(env, "another owner is using the array");
    }
  }

  private List<ForeignClaim> readForeignClaims(List<ClaimLocation> locations) throws IOException {
    List<ForeignClaim> found = new ArrayList<>();
    IOException failure = null;
    boolean anyRead = false;
    for (ClaimLocation location : locations) {
      try {
        long readStartMillis = liveness.now();
        found.addAll(findForeignClaims(location, readStartMillis, location.read()));
        anyRead |= !location.leg().isFaulty();
      } catch (IOException e) {
        failure = e;
      }
    }
    if (!anyRead && failure != null) {
      throw failure;
    }
    return found;
  }

  private List<ForeignClaim> findForeignClaims(
      ClaimLocation location, long readStartMillis, List<OwnershipClaimReadResult> reads) {
    List<ForeignClaim> found = new ArrayList<>();
    List<OwnerLivenessMonitor.ClaimState> states =
        liveness.observe(location.member().uuid(), readStartMillis, reads);
    for (int number = 0; number < reads.size(); number++) {
      if (states.get(number) != OwnerLivenessMonitor.ClaimState.NONE) {
        found.add(new ForeignClaim(location, number, reads.get(number), states.get(number)));
      }
    }
    return found;
  }

  /**
   * Writes this node's claim and releases the claims of departed nodes. If another owner's claim
   * has appeared since the last check, this method stops and returns that claim.
   */
  private Optional<ForeignClaim> writeClaims(List<ClaimLocation> locations, boolean alone)
      throws IOException {
    IOException failure = null;
    boolean done = false;
    for (ClaimLocation location : locations) {
      // Skip members that receive no writes, so that a hung request on one of them cannot delay
      // this node.
      if (!location.leg().receivesWrites()) {
        continue;
      }
      try {
        long readStartMillis = liveness.now();
        List<OwnershipClaimReadResult> reads = location.read();
        Optional<ForeignClaim> rival =
            findRival(findForeignClaims(location, readStartMillis, reads));
        if (rival.isPresent()) {
          return rival;
        }
        for (int number = 0; number < reads.size(); number++) {
          OwnershipClaimReadResult read = reads.get(number);
          boolean obsolete =
              liveness.isForeign(read) || (alone && liveness.isHeldByOwnEnsemble(read));
          if (obsolete && number != slot) {
            location.write(newRecord(number, OwnershipRecord.State.RELEASED), WriteOption.NONE);
          }
        }
        writeOwnClaim(location);
        location.member().flush();
        claimedMembers.add(location.member());
        done = true;
      } catch (IOException e) {
        failure = e;
        logUpdateFailure(location, e);
      }
    }
    if (!done) {
      throw failure;
    }
    return Optional.empty();
  }

  private void writeOwnClaim(ClaimLocation location) throws IOException {
    OwnershipRecord claim = newRecord(slot, OwnershipRecord.State.HELD);
    location.write(claim, WriteOption.NONE);
    acknowledged.add(location.member(), claim);
  }

  /** Starts a periodic task that renews this node's claim and checks for other owners. */
  public void startRenewing() {
    renewalTask =
        env.repeat(
            "renew the ownership record", Duration.ofMillis(RENEWAL_INTERVAL_MILLIS), this::renew);
  }

  /**
   * Renews the claims more often for a short time. A joining node watches for these renewals to
   * verify that it uses the same disks.
   */
  public void renewFrequently() {
    for (int millis = FAST_RENEWAL_INTERVAL_MILLIS;
        millis < RENEWAL_INTERVAL_MILLIS;
        millis += FAST_RENEWAL_INTERVAL_MILLIS) {
      Future<?> _ = env.timer().schedule(() -> renew(), millis, TimeUnit.MILLISECONDS);
    }
  }

  /**
   * Renews the ownership record (claim) on all members concurrently, so that a hung member does not
   * delay the others.
   */
  private void renew() {
    long _ = renewalCount.incrementAndGet();
    cluster.reportStranded(acknowledged.ifStranded(members.current()));
    for (ClaimLocation location : locations()) {
      if (location.leg().isFaulty()) {
        // What happens to a faulty member's disk does not concern this array.
        claimedMembers.remove(location.member());
      } else if (location.leg().receivesWrites() && renewingMembers.add(location.member())) {
        renewAsync(location);
      }
    }
  }

  /**
   * Reads the claims immediately, because another process has modified a member and may have
   * claimed the array.
   */
  public void checkNow() {
    for (ClaimLocation location : locations()) {
      if (location.leg().receivesWrites() && renewingMembers.add(location.member())) {
        renew(location);
      }
    }
  }

  private synchronized void renewAsync(ClaimLocation location) {
    renewalsInFlight.removeIf(CompletableFuture::isDone);
    if (stopped) {
      renewingMembers.remove(location.member());
      return;
    }
    try {
      renewalsInFlight.add(CompletableFuture.runAsync(() -> renew(location), env.io()));
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      renewingMembers.remove(location.member());
    }
  }

  private void renew(ClaimLocation location) {
    try {
      long readStartMillis = liveness.now();
      List<OwnershipClaimReadResult> reads = location.read();
      acknowledged.onRead(location.member());
      OwnershipClaimReadResult own = reads.get(slot);
      List<ForeignClaim> others = findForeignClaims(location, readStartMillis, reads);
      if (liveness.isForeign(own) && claimedMembers.contains(location.member())) {
        loseOwnership(
            "the ownership record on %s shows that the array was taken by %s"
                .formatted(location.member(), OwnerLivenessMonitor.describeOwner(own)));
        return;
      }
      if (claimedMembers.contains(location.member()) && !liveness.isHeldByOwnEnsemble(own)) {
        identityMonitor.check(location.leg(), DiskIdentityMonitor.CheckLevel.FULL);
      }
      boolean unknown = false;
      for (ForeignClaim other : others) {
        switch (other.state()) {
          case LIVE -> {
            loseOwnership(liveClaimMessage(other));
            return;
          }
          case SILENT -> releaseObsolete(other);
          case UNKNOWN, NONE -> unknown |= other.slot() == slot;
        }
      }
      // An unknown claim in this node's slot is not overwritten yet. Such a claim is left over on a
      // member that has only just been added.
      if (!unknown) {
        writeOwnClaim(location);
        claimedMembers.add(location.member());
      }
      failingMembers.remove(location.member());
    } catch (IOException e) {
      logUpdateFailure(location, e);
    } finally {
      renewingMembers.remove(location.member());
    }
  }

  private void releaseObsolete(ForeignClaim other) throws IOException {
    LOG.log(
        Level.INFO,
        "{0}: found an obsolete ownership claim by {1}",
        other.location().member(),
        describeOwner(other));
    if (other.slot() != slot) {
      other
          .location()
          .write(newRecord(other.slot(), OwnershipRecord.State.RELEASED), WriteOption.NONE);
    }
  }

  private void loseOwnership(String reason) {
    synchronized (this) {
      if (stopped || ownershipLost) {
        return;
      }
      ownershipLost = true;
    }
    LOG.log(Level.ERROR, "array {0}: {1}", array, reason);
    claimant.overruled(reason);
  }

  private void logUpdateFailure(ClaimLocation location, IOException e) {
    // If the device is closed, this node has already stopped using the array.
    boolean closed = DeviceException.kindOf(e) == IoFailure.CLOSED;
    if (!closed && failingMembers.add(location.member())) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot update the ownership record: {1}",
          location.member(),
          e.getMessage());
    }
  }

  /**
   * Marks a dead node's ownership record as released, after that node's slot has been taken over.
   */
  public void releaseDeadSlot(int deadSlot) {
    for (ClaimLocation location : locations()) {
      if (location.leg().receivesWrites() && acquired && !ownershipLost) {
        try {
          location.write(newRecord(deadSlot, OwnershipRecord.State.RELEASED), WriteOption.NONE);
        } catch (IOException e) {
          logUpdateFailure(location, e);
        }
      }
    }
  }

  /**
   * Stops the renewals and marks this node's claim as released. Releasing the claim is the node's
   * last write to the array.
   */
  public void release() {
    List<CompletableFuture<Void>> last;
    synchronized (this) {
      stopped = true;
      last = List.copyOf(renewalsInFlight);
    }
    if (renewalTask != null) {
      renewalTask.cancel(false);
    }
    CompletableFuture<Void> all =
        CompletableFuture.allOf(last.toArray(CompletableFuture<?>[]::new));
    Future<?> timeoutTask =
        env.timer()
            .schedule(() -> all.complete(null), RELEASE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
    // A renewal may have failed, for example for lack of memory.
    all.exceptionally(_ -> null).join();
    timeoutTask.cancel(false);
    if (!acquired || ownershipLost) {
      return;
    }
    acquired = false;
    for (ClaimLocation location : locations()) {
      boolean hung = renewingMembers.contains(location.member());
      if (claimedMembers.contains(location.member()) && location.leg().receivesWrites() && !hung) {
        try {
          location.write(newRecord(slot, OwnershipRecord.State.RELEASED), WriteOption.ONLY_DURABLE);
        } catch (IOException e) {
          logUpdateFailure(location, e);
        }
      }
    }
  }

  private List<ClaimLocation> locations() {
    List<ClaimLocation> locations = new ArrayList<>();
    for (MirrorLeg leg : members.current().legs()) {
      Optional<OwnershipClaimArea> own =
          areas.claimArea(leg.member()).filter(area -> slot < area.slots());
      own.ifPresent(area -> locations.add(new ClaimLocation(leg, area)));
    }
    return locations;
  }

  private OwnershipRecord newRecord(int recordSlot, OwnershipRecord.State state) {
    return new OwnershipRecord(
        array,
        recordSlot,
        owner,
        state,
        claimant.epoch(),
        RENEWAL_INTERVAL_MILLIS,
        renewalCount.get(),
        env.wallClock().millis());
  }

  private static String describeOwner(ForeignClaim found) {
    return OwnerLivenessMonitor.describeOwner(found.read());
  }

  private String liveClaimMessage(ForeignClaim found) {
    boolean otherEnsemble =
        OwnerLivenessMonitor.decodedRecord(found.read())
            .filter(b -> b.owner().cluster().isEmpty())
            .isEmpty();
    return ("%s is in use by %s%s, which is still renewing its claim on the disk; stop the"
            + " array there first, because --force does not override an active claim")
        .formatted(
            found.location().member(),
            describeOwner(found),
            otherEnsemble ? ", through a different ZooKeeper ensemble from this node's" : "");
  }

  private static String silentClaimMessage(ForeignClaim found) {
    String last =
        OwnerLivenessMonitor.decodedRecord(found.read())
            .map(block -> ", last at %s by its clock".formatted(time(block)))
            .orElse("");
    return ("%s says that it is in use by %s, not through this node's ZooKeeper ensemble;"
            + " the claim was not renewed for %d s%s. Use the owner's ensemble, or first make"
            + " sure that the owner is stopped: --force takes the array, which destroys data"
            + " if the owner is only paused or disconnected and later resumes")
        .formatted(
            found.location().member(),
            describeOwner(found),
            TimeUnit.MILLISECONDS.toSeconds(
                OwnerLivenessMonitor.silenceTimeoutMillis(found.read())),
            last);
  }

  private static Instant time(OwnershipRecord block) {
    return Instant.ofEpochSecond(block.writtenMillis() / 1000);
  }
}

package io.mirrorctl.core.array.internal.ownership;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * Verifies that a node uses the same disks as the other nodes of its cluster. A cloned disk has the
 * same superblock as the original, so without this check two nodes could write to different disks
 * and not notice. The other nodes continually renew their ownership records (claims) on the shared
 * disks. A disk on which those ownership records never change must therefore be a clone.
 */
public final class ClonedDiskDetector {
  /** The time within which a node must renew its claim, provided that the node can write. */
  private static final long TIMEOUT_MILLIS = 3L * OwnershipClaimManager.RENEWAL_INTERVAL_MILLIS;

  /**
   * A threshold on the number of polls. A disk is treated as a clone only after more polls than
   * this have found an ownership record unchanged. If {@code TIMEOUT_MILLIS} passes without that
   * many polls, this node's I/O must have been paused. In that case, I/O on the other nodes was
   * paused too, so they could not renew their ownership records.
   */
  private static final long MIN_POLLS =
      TIMEOUT_MILLIS / OwnerLivenessMonitor.POLL_INTERVAL.toMillis();

  private final UUID uuid;
  private final MemberSetManager members;
  private final MetadataAreaLocator areas;
  private final Env env;
  private final ClusterPort cluster;
  private final ClusterPort.Claimant claimant;
  private final Map<MemberSlot, Observation> observations = new HashMap<>();

  private record MemberSlot(Member member, int slot) {}

  /**
   * Another node's ownership record that has stayed the same over successive polls.
   *
   * @param since the time at which the record was first seen
   */
  private record Observation(OwnershipClaimReadResult read, long since, int polls) {
    Observation polledAgain() {
      return new Observation(read, since, polls + 1);
    }
  }

  /**
   * The result of checking whether another node uses the same disk, based on that node's ownership
   * record on the disk. If the records of several nodes give different results, the constant that
   * is declared earliest in this enum takes precedence.
   */
  private enum Verdict {
    /**
     * Another node renewed its ownership record on this disk, which proves that the disk is shared.
     */
    SAME_DISK,
    NOT_YET_KNOWN,
    /**
     * Another node's ownership record was not renewed on this disk, although that node was able to
     * write.
     */
    OTHER_DISK,
    /**
     * There is no evidence of whether the disk is shared. Either the claim cannot be read, or the
     * node that wrote it is no longer in the cluster.
     */
    NO_EVIDENCE
  }

  public ClonedDiskDetector(
      UUID uuid,
      MemberSetManager members,
      MetadataAreaLocator areas,
      ClusterPort cluster,
      Env env) {
    this.uuid = uuid;
    this.members = members;
    this.areas = areas;
    this.env = env;
    this.cluster = cluster;
    this.claimant = cluster.claimant().orElseThrow();
  }

  /**
   * Checks that this node sees the same disks as the other nodes. The caller must run this check
   * before writing anything, and must keep other nodes from joining or leaving meanwhile.
   *
   * @throws ArrayException if one of the disks is not the disk that the other nodes use
   */
  public void check() throws IOException {
    List<Member> pending = members.current().writable().stream().map(MirrorLeg::member).toList();
    while (!pending.isEmpty()) {
      Map<Member, Verdict> verdicts = new HashMap<>();
      for (Member member : pending) {
        verdicts.put(member, poll(member));
        if (verdicts.get(member) == Verdict.OTHER_DISK) {
          throw ArrayException.refused(
              ("%s is not the disk that other nodes use as this member, because their writes"
                      + " do not appear on it; it may be a copy. Give this node the same disk that the"
                      + " other nodes use")
                  .formatted(member));
        }
      }
      pending = pending.stream().filter(m -> verdicts.get(m) == Verdict.NOT_YET_KNOWN).toList();
      if (!pending.isEmpty()) {
        OwnerLivenessMonitor.sleepUntilNextPoll(env, "other nodes use the same disks");
      }
    }
  }

  /**
   * Checks whether the other nodes are renewing their ownership records on one member. One renewed
   * record proves that the disk is shared. Renewals from every node are not required, because some
   * nodes may have lost their paths to the disk.
   */
  private Verdict poll(Member member) throws IOException {
    Optional<OwnershipClaimArea> area = areas.claimArea(member);
    List<OwnershipClaimReadResult> reads;
    try {
      reads = area.isPresent() ? area.get().read(member.device()) : List.of();
    } catch (IOException e) {
      return Verdict.NO_EVIDENCE; // Nothing can be concluded.
    }
    Verdict all = Verdict.NO_EVIDENCE;
    for (int slot : cluster.otherSlots()) {
      OptionalLong incarnation = cluster.incarnation(slot);
      if (slot < reads.size() && incarnation.isPresent()) {
        Verdict one = poll(new MemberSlot(member, slot), incarnation.getAsLong(), reads.get(slot));
        all = one.compareTo(all) < 0 ? one : all;
      }
    }
    return all;
  }

  private Verdict poll(MemberSlot memberSlot, long incarnation, OwnershipClaimReadResult read)
      throws IOException {
    long now = env.millis();
    Observation before = observations.get(memberSlot);
    if (before != null && !before.read().equals(read) && isWrittenBy(incarnation, read)) {
      return Verdict.SAME_DISK;
    }
    Optional<ClusterPort.Renewal> renewal = claimant.renewal(incarnation);
    if (renewal.isEmpty()) {
      return Verdict.NO_EVIDENCE;
    }
    Observation next =
        before == null || !renewal.get().holds()
            ? new Observation(read, now, 0)
            : before.polledAgain();
    observations.put(memberSlot, next);
    boolean couldWrite = now - renewal.get().agoMillis() - next.since() > TIMEOUT_MILLIS;
    return couldWrite && next.polls() > MIN_POLLS ? Verdict.OTHER_DISK : Verdict.NOT_YET_KNOWN;
  }

  private boolean isWrittenBy(long incarnation, OwnershipClaimReadResult read) {
    return read instanceof OwnershipClaimReadResult.Unsupported
        || OwnerLivenessMonitor.decodedRecord(read)
            .filter(block -> block.array().equals(uuid))
            .filter(block -> block.owner().incarnation() == incarnation)
            .isPresent();
  }
}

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
 * A check that a node uses the same disks as the other nodes of its cluster. A copy of a disk has
 * an identical superblock, so without this check each node would continue with its own data. The
 * other nodes continually renew their ownership records (claims). If the other nodes' claims do not
 * change on a disk, that disk is a copy.
 */
public final class SharedDiskVerifier {
  /** The time within which a node must renew its claim, provided that the node can write. */
  private static final long TIMEOUT_MILLIS = 3L * OwnershipClaimManager.INTERVAL_MILLIS;

  /**
   * The minimum number of polls within {@code TIMEOUT_MILLIS}. If there were fewer polls, this
   * node's I/O must have been paused. A pause on this node means that I/O was paused on the other
   * nodes too.
   */
  private static final long MIN_POLLS =
      TIMEOUT_MILLIS / OwnerLivenessMonitor.POLL_INTERVAL.toMillis();

  private final UUID uuid;
  private final MemberSetManager members;
  private final MetadataAreaLocator areas;
  private final Env env;
  private final ClusterPort cluster;
  private final ClusterPort.Claimant claimant;
  private final Map<MemberSlot, Seen> seen = new HashMap<>();

  private record MemberSlot(Member member, int slot) {}

  /**
   * A claim that has not changed.
   *
   * @param since the time at which it was first seen
   */
  private record Seen(OwnershipClaimReadResult read, long since, int looks) {
    Seen again() {
      return new Seen(read, since, looks + 1);
    }
  }

  /**
   * The conclusion about a disk that is drawn from another node's claim. If the claims of several
   * nodes lead to different conclusions, the constant that is declared first takes precedence.
   */
  private enum Verdict {
    /** The claim was renewed. */
    SAME_DISK,
    NOT_YET_KNOWN,
    /** The claim on this disk was not renewed, although the owning node was able to write. */
    OTHER_DISK,
    /** The claim's node is gone. */
    NOTHING
  }

  public SharedDiskVerifier(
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
   * Checks the disks. Must be called before anything is written, while no other node joins or
   * leaves.
   *
   * @throws ArrayException if one of the disks is not the disk that the other nodes use
   */
  public void check() throws IOException {
    List<Member> pending = members.current().receiving().stream().map(MirrorLeg::member).toList();
    while (!pending.isEmpty()) {
      Map<Member, Verdict> sights = new HashMap<>();
      for (Member member : pending) {
        sights.put(member, poll(member));
        if (sights.get(member) == Verdict.OTHER_DISK) {
          throw ArrayException.refused(
              ("%s is not the disk that other nodes use as this member, because their writes"
                      + " do not appear on it; it may be a copy. Give this node the same disk that the"
                      + " other nodes use")
                  .formatted(member));
        }
      }
      pending = pending.stream().filter(m -> sights.get(m) == Verdict.NOT_YET_KNOWN).toList();
      if (!pending.isEmpty()) {
        OwnerLivenessMonitor.sleepUntilNextPoll(env, "other nodes use the same disks");
      }
    }
  }

  /**
   * Polls one member. A renewal by one node is sufficient, because another node may have lost its
   * path to the disk.
   */
  private Verdict poll(Member member) throws IOException {
    Optional<OwnershipClaimArea> area = areas.claimArea(member);
    List<OwnershipClaimReadResult> reads;
    try {
      reads = area.isPresent() ? area.get().read(member.device()) : List.of();
    } catch (IOException e) {
      return Verdict.NOTHING; // Nothing can be concluded.
    }
    Verdict all = Verdict.NOTHING;
    for (int slot : cluster.otherSlots()) {
      OptionalLong incarnation = cluster.incarnation(slot);
      if (slot < reads.size() && incarnation.isPresent()) {
        Verdict one = poll(new MemberSlot(member, slot), incarnation.getAsLong(), reads.get(slot));
        all = one.compareTo(all) < 0 ? one : all;
      }
    }
    return all;
  }

  private Verdict poll(MemberSlot place, long incarnation, OwnershipClaimReadResult read)
      throws IOException {
    long now = env.millis();
    Seen before = seen.get(place);
    if (before != null && !before.read().equals(read) && isOf(incarnation, read)) {
      return Verdict.SAME_DISK;
    }
    Optional<ClusterPort.Renewal> renewal = claimant.renewal(incarnation);
    if (renewal.isEmpty()) {
      return Verdict.NOTHING;
    }
    Seen next = before == null || !renewal.get().holds() ? new Seen(read, now, 0) : before.again();
    seen.put(place, next);
    boolean couldWrite = now - renewal.get().agoMillis() - next.since() > TIMEOUT_MILLIS;
    return couldWrite && next.looks() > MIN_POLLS ? Verdict.OTHER_DISK : Verdict.NOT_YET_KNOWN;
  }

  private boolean isOf(long incarnation, OwnershipClaimReadResult read) {
    return read instanceof OwnershipClaimReadResult.Unsupported
        || OwnerLivenessMonitor.block(read)
            .filter(block -> block.array().equals(uuid))
            .filter(block -> block.owner().incarnation() == incarnation)
            .isPresent();
  }
}

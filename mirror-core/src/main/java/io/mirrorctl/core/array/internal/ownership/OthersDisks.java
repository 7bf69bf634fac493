package io.mirrorctl.core.array.internal.ownership;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.array.internal.metadata.MetadataAreas;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ClaimArea;
import io.mirrorctl.core.format.ClaimRead;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * Whether the disks of a node are those that the other nodes of its cluster use. Copies of them
 * have the same superblocks, and each node would go on with its own data. But what the others write
 * does not appear there: their claims, which they renew all the time.
 */
public final class OthersDisks {
  /** So long a node that can write may leave its claim as it is. */
  private static final long PATIENCE_MILLIS = 3L * OwnershipClaims.INTERVAL_MILLIS;

  /** As many in that time; fewer if this node's own I/O was held meanwhile, as others' was. */
  private static final long LOOKS = PATIENCE_MILLIS / ClaimWatch.LOOK_AGAIN.toMillis();

  private final UUID uuid;
  private final MemberChanges members;
  private final MetadataAreas areas;
  private final Env env;
  private final ClusterPort cluster;
  private final ClusterPort.Claimant claimant;
  private final Map<Place, Seen> seen = new HashMap<>();

  private record Place(Member member, int slot) {}

  /**
   * A claim that has not changed.
   *
   * @param since when it was seen first
   */
  private record Seen(ClaimRead read, long since, int looks) {
    Seen again() {
      return new Seen(read, since, looks + 1);
    }
  }

  /** What the claim of another node shows; of several nodes the first of these counts. */
  private enum Sight {
    /** It was renewed. */
    SAME_DISK,
    NOT_YET_KNOWN,
    /** It was not, though its node could. */
    OTHER_DISK,
    /** Its node is gone. */
    NOTHING
  }

  public OthersDisks(
      UUID uuid, MemberChanges members, MetadataAreas areas, ClusterPort cluster, Env env) {
    this.uuid = uuid;
    this.members = members;
    this.areas = areas;
    this.env = env;
    this.cluster = cluster;
    this.claimant = cluster.claimant().orElseThrow();
  }

  /**
   * To be asked before anything is written, while no other node comes or goes.
   *
   * @throws ArrayException if one of them is another disk
   */
  public void check() throws IOException {
    List<Member> pending = members.current().receiving().stream().map(Leg::member).toList();
    while (!pending.isEmpty()) {
      Map<Member, Sight> sights = new HashMap<>();
      for (Member member : pending) {
        sights.put(member, look(member));
        if (sights.get(member) == Sight.OTHER_DISK) {
          throw ArrayException.refused(
              ("%s is not the disk that other nodes have in use as this member, but"
                      + " perhaps a copy of it: their writes do not appear on it; give this node"
                      + " the same disk that they use")
                  .formatted(member));
        }
      }
      pending = pending.stream().filter(m -> sights.get(m) == Sight.NOT_YET_KNOWN).toList();
      if (!pending.isEmpty()) {
        ClaimWatch.rest(env, "other nodes use the same disks");
      }
    }
  }

  /** One node that writes there is enough: the way of another one may be lost. */
  private Sight look(Member member) throws IOException {
    Optional<ClaimArea> area = areas.claimArea(member);
    List<ClaimRead> reads;
    try {
      reads = area.isPresent() ? area.get().read(member.device()) : List.of();
    } catch (IOException e) {
      return Sight.NOTHING; // and nothing can be concluded
    }
    Sight all = Sight.NOTHING;
    for (int slot : cluster.otherSlots()) {
      OptionalLong incarnation = cluster.incarnation(slot);
      if (slot < reads.size() && incarnation.isPresent()) {
        Sight one = look(new Place(member, slot), incarnation.getAsLong(), reads.get(slot));
        all = one.compareTo(all) < 0 ? one : all;
      }
    }
    return all;
  }

  private Sight look(Place place, long incarnation, ClaimRead read) throws IOException {
    long now = env.millis();
    Seen before = seen.get(place);
    if (before != null && !before.read().equals(read) && isOf(incarnation, read)) {
      return Sight.SAME_DISK;
    }
    Optional<ClusterPort.Renewal> renewal = claimant.renewal(incarnation);
    if (renewal.isEmpty()) {
      return Sight.NOTHING;
    }
    Seen next = before == null || !renewal.get().holds() ? new Seen(read, now, 0) : before.again();
    seen.put(place, next);
    boolean couldWrite = now - renewal.get().agoMillis() - next.since() > PATIENCE_MILLIS;
    return couldWrite && next.looks() > LOOKS ? Sight.OTHER_DISK : Sight.NOT_YET_KNOWN;
  }

  private boolean isOf(long incarnation, ClaimRead read) {
    return read instanceof ClaimRead.Unsupported
        || ClaimWatch.block(read)
            .filter(block -> block.array().equals(uuid))
            .filter(block -> block.owner().incarnation() == incarnation)
            .isPresent();
  }
}

package io.mirrorctl.core.array.internal.ownership;

import static io.mirrorctl.core.array.internal.ownership.OwnerLivenessMonitor.ClaimState.LIVE;
import static io.mirrorctl.core.array.internal.ownership.OwnerLivenessMonitor.ClaimState.NONE;
import static io.mirrorctl.core.array.internal.ownership.OwnerLivenessMonitor.ClaimState.SILENT;
import static io.mirrorctl.core.array.internal.ownership.OwnerLivenessMonitor.ClaimState.UNKNOWN;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import io.mirrorctl.core.format.OwnershipRecord;
import io.mirrorctl.core.format.OwnershipRecord.State;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class OwnerLivenessMonitorTest {
  private static final UUID ARRAY = new UUID(1, 1);
  private static final UUID MEMBER = new UUID(2, 1);
  private static final ArrayOwnerIdentity OWN =
      ArrayOwnerIdentity.ofCluster(new UUID(3, 1), "c", "n1", 1);
  private static final ArrayOwnerIdentity OTHER =
      ArrayOwnerIdentity.ofCluster(new UUID(3, 2), "c", "n1", 1);

  private long now = 5;
  private final OwnerLivenessMonitor monitor = new OwnerLivenessMonitor(ARRAY, OWN, () -> now);

  private static OwnershipClaimReadResult heldClaim(
      UUID array, ArrayOwnerIdentity owner, long counter) {
    return new OwnershipClaimReadResult.Valid(
        new OwnershipRecord(array, 0, owner, State.HELD, 1, 2000, counter, 0));
  }

  private OwnerLivenessMonitor.ClaimState poll(OwnershipClaimReadResult read) {
    return monitor.observe(MEMBER, now, List.of(read)).getFirst();
  }

  @Test
  void aBlockThatChangesBelongsToALiveNode() {
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    now += 1500;
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    now += 1000;
    assertThat(poll(heldClaim(ARRAY, OTHER, 2))).isEqualTo(LIVE);
  }

  @Test
  void aBlockThatIsUnchangedForThreeOfItsIntervalsIsSilent() {
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    for (int seconds = 0; seconds < 7; seconds++) {
      now += 1000;
      assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    }
    now += 1;
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(SILENT);
    assertThat(poll(heldClaim(ARRAY, OTHER, 2))).as("it was only paused").isEqualTo(LIVE);
  }

  /** The disk may have been just as slow to respond to the owner. */
  @Test
  void anOwnerWhoseBlockWasSlowToReadMayBeAlive() {
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    long readStartedAt = now;
    now += 60_000;
    assertThat(monitor.observe(MEMBER, readStartedAt, List.of(heldClaim(ARRAY, OTHER, 1))))
        .containsExactly(UNKNOWN);
    assertThat(poll(heldClaim(ARRAY, OTHER, 2))).isEqualTo(LIVE);
  }

  /** The storage stalled for both hosts and resumes this host's I/O first. */
  @Test
  void anOwnerThatWasNotPolledForALongTimeMayBeAlive() {
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    now += 60_000;
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    now += 2000;
    assertThat(poll(heldClaim(ARRAY, OTHER, 1))).isEqualTo(UNKNOWN);
    assertThat(poll(heldClaim(ARRAY, OTHER, 2))).isEqualTo(LIVE);
  }

  @Test
  void claimsOfTheSameEnsembleAreAccepted() {
    ArrayOwnerIdentity neighbour = ArrayOwnerIdentity.ofCluster(OWN.ensemble(), "c", "n2", 7);
    assertThat(poll(heldClaim(ARRAY, neighbour, 1))).isEqualTo(NONE);
    assertThat(poll(heldClaim(ARRAY, neighbour, 2))).isEqualTo(NONE);
    assertThat(monitor.isHeldByOwnEnsemble(heldClaim(ARRAY, neighbour, 1))).isTrue();
    assertThat(monitor.isHeldByOwnEnsemble(heldClaim(ARRAY, OTHER, 1))).isFalse();
  }

  @Test
  void releasedClaimsAndClaimsOfAnEarlierArrayOnTheDiskAreIgnored() {
    var released =
        new OwnershipClaimReadResult.Valid(
            new OwnershipRecord(ARRAY, 0, OTHER, State.RELEASED, 1, 2000, 1, 0));
    assertThat(poll(released)).isEqualTo(NONE);
    assertThat(monitor.isForeign(released))
        .as("released records still identify the last owner")
        .isTrue();
    assertThat(poll(heldClaim(new UUID(9, 9), OTHER, 1))).isEqualTo(NONE);
    assertThat(poll(new OwnershipClaimReadResult.Corrupt("a", "b", "c"))).isEqualTo(NONE);
    assertThat(poll(new OwnershipClaimReadResult.Absent())).isEqualTo(NONE);
  }

  @Test
  void aClaimWrittenByALaterReleaseIsForeign() {
    assertThat(poll(new OwnershipClaimReadResult.Unsupported(2, 77))).isEqualTo(UNKNOWN);
    assertThat(poll(new OwnershipClaimReadResult.Unsupported(2, 78))).isEqualTo(LIVE);
    for (int polls = 0; polls < 3; polls++) {
      now += 10_000;
      assertThat(poll(new OwnershipClaimReadResult.Unsupported(2, 78))).isEqualTo(UNKNOWN);
    }
    now += 1001;
    assertThat(poll(new OwnershipClaimReadResult.Unsupported(2, 78))).isEqualTo(SILENT);
  }

  @Test
  void slotsAndMembersAreDistinguished() {
    List<OwnershipClaimReadResult> both =
        List.of(heldClaim(ARRAY, OTHER, 1), heldClaim(ARRAY, OTHER, 2));
    assertThat(monitor.observe(MEMBER, now, both)).containsExactly(UNKNOWN, UNKNOWN);
    assertThat(monitor.observe(new UUID(2, 2), now, both)).containsExactly(UNKNOWN, UNKNOWN);
    assertThat(monitor.observe(MEMBER, now, both)).containsExactly(UNKNOWN, UNKNOWN);
  }
}

package io.mirrorctl.core.array.internal.assembly;

import static io.mirrorctl.core.format.Superblock.ROLE_FAULTY;
import static java.util.stream.Collectors.toMap;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import com.google.common.collect.ImmutableMap;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice.FaultyMember;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Consent;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Disk;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.InSyncRecord;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.LastUse;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.PlacedDisk;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.StoredRecord;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Vote;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Allowed;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Cause;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Refused;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Remedy;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Stream;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** An example of each rule. The disks a, b and c have the numbers 0, 1 and 2. */
class StartRulesTest {
  private static final Consent NONE = new Consent(false, false, false);
  private static final Consent RUN = new Consent(true, false, false);
  private static final Consent FORCE = new Consent(false, true, false);
  private static final Consent RUN_FORCE = new Consent(true, true, false);
  private static final Consent INSPECT = new Consent(true, false, true);

  private static final StartVerdict ALLOWED = new Allowed(List.of());

  private static final Superblock A = disk(0, 10, 0, 1);
  private static final Superblock B = disk(1, 10, 0, 1);
  private static final Superblock B_WITHOUT_A = disk(1, 20, ROLE_FAULTY, 1);

  private static Superblock disk(int number, long events, int... roles) {
    return Superblock.builder()
        .with(SuperblockFeature.CLUSTERED)
        .raidDisks(2)
        .devNumber(number)
        .deviceUuid(new UUID(0, number))
        .events(events)
        .devRoles(ImmutableIntArray.copyOf(roles))
        .build();
  }

  private static String name(Superblock disk) {
    return Character.toString('a' + disk.devNumber());
  }

  private static InSyncMembers only(Superblock disk, long events) {
    return new InSyncMembers(events, ImmutableMap.of(disk.deviceUuid(), name(disk)));
  }

  private static StartVerdict refused(Cause cause, Remedy remedy) {
    return new Refused(cause, remedy);
  }

  @Nested
  class BeforeTheDisksAreOpen {
    private StartVerdict startFromA(
        Consent consent, boolean isComplete, List<Superblock> visible, Superblock... holders) {
      Set<UUID> devices = Set.copyOf(Stream.of(holders).map(Superblock::deviceUuid).toList());
      return StartRules.decide(
          new StartEvidence.Scan(
              "vol",
              consent,
              List.of(new Disk("a", A)),
              isComplete,
              visible.stream().map(disk -> new Disk(name(disk), disk)).toList(),
              Optional.of(new LastUse(devices, List.of("b")))));
    }

    @Test
    void aDiskThatHadFailedOnThisNodeIsRefused() {
      assertThat(startFromA(RUN, false, List.of(A), B))
          .isEqualTo(
              refused(
                  new StartVerdict.FailedOnThisNode("vol", List.of("a"), List.of("b"), List.of()),
                  Remedy.USE_CURRENT_DISKS_OR_FORCE));
      assertThat(startFromA(FORCE, false, List.of(A), B)).isInstanceOf(Refused.class);
    }

    @Test
    void forceIsNotAdvisedWhileACurrentDiskIsVisible() {
      assertThat(startFromA(RUN, false, List.of(A, B_WITHOUT_A), B))
          .isEqualTo(
              refused(
                  new StartVerdict.FailedOnThisNode(
                      "vol", List.of("a"), List.of("b"), List.of("b")),
                  Remedy.USE_CURRENT_DISKS));
    }

    @Test
    void aDiskThatAVisibleDiskHasRemovedIsRefused() {
      assertThat(startFromA(RUN, false, List.of(A, B_WITHOUT_A), A, B))
          .isEqualTo(
              refused(
                  new StartVerdict.RemovedFromArray("vol", List.of("a"), List.of("b")),
                  Remedy.USE_CURRENT_DISKS));
    }

    @Test
    void aDiskIsAllowedWithoutEvidenceAgainstIt() {
      assertThat(startFromA(RUN, false, List.of(A, B), A, B)).isEqualTo(ALLOWED);
      assertThat(startFromA(RUN, false, List.of(A))).as("unknown holders").isEqualTo(ALLOWED);
    }

    @Test
    void aCompleteSetAForcedStartAndAnInspectionAreAllowed() {
      assertThat(startFromA(NONE, true, List.of(A, B_WITHOUT_A), B)).isEqualTo(ALLOWED);
      assertThat(startFromA(RUN_FORCE, false, List.of(A, B_WITHOUT_A), B)).isEqualTo(ALLOWED);
      assertThat(startFromA(INSPECT, false, List.of(A, B_WITHOUT_A), B)).isEqualTo(ALLOWED);
    }

    @Test
    void aDiskThatCannotBeOpenedIsOmittedUnlessItIsTheNewest() {
      assertThat(without(Optional.of(B))).isEqualTo(ALLOWED);
      assertThat(without(Optional.empty())).isEqualTo(ALLOWED);
      assertThat(without(Optional.of(disk(1, 11, 0, 1))))
          .isEqualTo(
              refused(new StartVerdict.NewestDiskUnopened("busy"), Remedy.USE_CURRENT_DISKS));
    }

    private StartVerdict without(Optional<Superblock> unopened) {
      return StartRules.decide(new StartEvidence.UnopenedDisk("busy", unopened, List.of(A)));
    }
  }

  @Nested
  class ByTheSuperblocks {
    private static final List<MissingMember> B_IS_MISSING = List.of(new MissingMember(1, 1));
    private static final List<FaultyMember> A_IS_FAULTY = List.of(new FaultyMember("a", "old"));

    private PlacedDisk inSync(Superblock disk) {
      return new PlacedDisk(name(disk), disk, disk.role(), new MemberState.InSync());
    }

    private PlacedDisk faulty(Superblock disk) {
      return new PlacedDisk(name(disk), disk, -1, new MemberState.Faulty("old"));
    }

    /** Returns the verdict on disks of which the first has the authoritative superblock. */
    private StartVerdict decide(Consent consent, boolean alone, PlacedDisk... disks) {
      return StartRules.decide(
          new StartEvidence.Superblocks(consent, List.of(disks), disks[0].superblock(), alone));
    }

    @Test
    void aMemberWhoseFailureIsRecordedIsNotMissing() {
      assertThat(decide(NONE, true, inSync(A), inSync(B))).isEqualTo(ALLOWED);
      assertThat(decide(NONE, false, inSync(B_WITHOUT_A), faulty(A))).isEqualTo(ALLOWED);
    }

    @Test
    void aMissingMemberNeedsRun() {
      assertThat(decide(FORCE, true, inSync(A)))
          .isEqualTo(
              refused(
                  new StartVerdict.MembersMissing(B_IS_MISSING, 2, List.of()),
                  Remedy.RECONNECT_OR_RUN));
      assertThat(decide(RUN, true, inSync(A)))
          .isEqualTo(new Allowed(List.of(new AssemblyNotice.StartedWithout(B_IS_MISSING))));
    }

    @Test
    void aJoiningNodeNeedsEveryMember() {
      assertThat(decide(RUN_FORCE, false, inSync(A)))
          .isEqualTo(
              refused(
                  new StartVerdict.PeersUseMissingMembers(B_IS_MISSING, List.of()),
                  Remedy.USE_DISKS_OF_PEERS));
    }

    @Test
    void aMissingReplacementIsHarmlessIfAllRolesAreInSync() {
      PlacedDisk[] originals = {inSync(disk(0, 10, 0, 1, 0)), inSync(disk(1, 10, 0, 1, 0))};

      assertThat(decide(NONE, true, originals))
          .isEqualTo(new Allowed(List.of(new AssemblyNotice.ReplacementMissing(0))));
      assertThat(decide(NONE, false, originals)).isInstanceOf(Refused.class);
    }

    @Test
    void otherwiseAMissingReplacementMayBeNewer() {
      PlacedDisk original = inSync(disk(0, 10, 0, ROLE_FAULTY, 0));
      var cause = new StartVerdict.ReplacementMayBeNewer("a", List.of(new MissingMember(0, 2)));

      assertThat(decide(NONE, true, original)).isEqualTo(refused(cause, Remedy.USE_REPLACEMENT));
      assertThat(decide(RUN, true, original))
          .isEqualTo(refused(cause, Remedy.USE_REPLACEMENT_OR_FORCE));
      assertThat(decide(RUN_FORCE, true, original)).isInstanceOf(Allowed.class);
      assertThat(decide(INSPECT, true, original)).isInstanceOf(Allowed.class);
    }

    @Test
    void aReplacedDiskDoesNotStandInForItsSuccessor() {
      assertThat(decide(NONE, true, inSync(disk(1, 20, ROLE_FAULTY, 1, 0)), faulty(A)))
          .isEqualTo(
              refused(new StartVerdict.ReplacedByMissingDisk(A_IS_FAULTY), Remedy.USE_REPLACEMENT));
    }

    @Test
    void aSplitBrainCannotBeForced() {
      assertThat(decide(RUN_FORCE, true, inSync(B_WITHOUT_A), faulty(disk(0, 15, 0, ROLE_FAULTY))))
          .isEqualTo(
              refused(
                  new StartVerdict.UsedSeparately("a", 15, List.of("b"), 20),
                  Remedy.CHOOSE_ONE_SIDE));
      assertThat(decide(RUN_FORCE, true, inSync(A), inSync(disk(1, 10, ROLE_FAULTY, 1))))
          .isEqualTo(refused(new StartVerdict.RolesDiffer("b", 10), Remedy.CHOOSE_ONE_SIDE));
    }

    @Test
    void anArrayNeedsAnInSyncMember() {
      assertThat(decide(RUN_FORCE, true, faulty(A)))
          .isEqualTo(
              refused(new StartVerdict.NoInSyncMember(A_IS_FAULTY), Remedy.USE_CURRENT_DISKS));
    }
  }

  @Nested
  class ByTheVotes {
    private static final OptionalLong SEAL = OptionalLong.of(3);
    private static final Vote YES = new Vote(only(B, 18), true);

    private StartVerdict decide(
        OptionalLong seal, OptionalLong joins, Superblock disk, Vote... votes) {
      var record = new InSyncRecord(only(B, 20), Map.of(), 18, seal);
      return StartRules.decide(
          new StartEvidence.Votes(
              Optional.of(record), joins, 4, List.of(votes), Map.of(name(disk), disk)));
    }

    @Test
    void aMajorityProvesTheRecordedDisksAndNoOthers() {
      assertThat(decide(SEAL, SEAL, B, YES, YES, YES)).isEqualTo(ALLOWED);
      assertThat(decide(SEAL, SEAL, A, YES, YES, YES))
          .isEqualTo(refused(new StartVerdict.NotInRecord("a"), Remedy.USE_CURRENT_DISKS));
    }

    @Test
    void anOlderVoteCountsOnlyIfItsNodeStoresEveryRecordAndAnotherVoteConfirms() {
      var older = new Vote(only(A, 10), true, OptionalLong.of(20));
      var bystander = new Vote(new InSyncMembers(20, ImmutableMap.of()), true, OptionalLong.of(20));
      assertThat(decide(SEAL, SEAL, B, YES, older, bystander)).isEqualTo(ALLOWED);
      assertThat(decide(SEAL, SEAL, B, older, older, older, bystander))
          .isEqualTo(refused(new StartVerdict.NoConfirmation(), Remedy.RECONNECT));
      assertThat(decide(SEAL, SEAL, B, YES, older, new Vote(only(A, 20), true, older.seen())))
          .isEqualTo(refused(new StartVerdict.NoMajority(2, 4), Remedy.RECONNECT));
      assertThat(
              decide(
                  SEAL, SEAL, B, YES, YES, YES, new Vote(only(B, 18), true, OptionalLong.of(21))))
          .isEqualTo(refused(new StartVerdict.NewerVote(), Remedy.RECONNECT));
    }

    @Test
    void aDiskWhoseRemovalWasInterruptedDoesNotPreventTheStart() {
      var record = new InSyncRecord(only(B, 20), Map.of(), 18, SEAL);
      Superblock stillListsA = disk(1, 20, 0, 1);
      Function<Superblock, StartVerdict> beside =
          a ->
              StartRules.decide(
                  new StartEvidence.Votes(
                      Optional.of(record),
                      SEAL,
                      1,
                      List.of(YES),
                      Map.of("a", a, "b", stillListsA)));
      assertThat(beside.apply(disk(0, 19, 0, 1))).isEqualTo(ALLOWED);
      assertThat(beside.apply(disk(0, 17, 0, 1)))
          .isEqualTo(refused(new StartVerdict.NotInRecord("a"), Remedy.USE_CURRENT_DISKS));
    }

    @Test
    void theRecordMustExistAndBeSealed() {
      StartVerdict expected = refused(new StartVerdict.RecordNotSealed(), Remedy.RECONNECT);

      assertThat(decide(OptionalLong.empty(), OptionalLong.empty(), B, YES, YES, YES))
          .isEqualTo(expected);
      assertThat(
              StartRules.decide(
                  new StartEvidence.Votes(Optional.empty(), SEAL, 1, List.of(YES), Map.of())))
          .isEqualTo(expected);
    }

    @Test
    void anUncountedJoinVoidsTheSeal() {
      for (OptionalLong joins : List.of(OptionalLong.of(4), OptionalLong.empty())) {
        assertThat(decide(SEAL, joins, B, YES, YES, YES))
            .isEqualTo(refused(new StartVerdict.UncountedJoin(), Remedy.RECONNECT));
      }
    }

    @Test
    void aNewerVoteOfALiveNodeOverrulesTheMajority() {
      assertThat(decide(SEAL, SEAL, B, YES, YES, YES, new Vote(only(B, 21), true)))
          .isEqualTo(refused(new StartVerdict.NewerVote(), Remedy.RECONNECT));
      assertThat(decide(SEAL, SEAL, B, YES, YES, YES, new Vote(only(B, 21), false)))
          .isEqualTo(ALLOWED);
    }

    @Test
    void onlyALiveNodeThatKnowsTheLastChangeConfirmsTheRecord() {
      for (Vote third :
          List.of(
              new Vote(only(B, 20), false),
              new Vote(only(B, 17), true),
              new Vote(only(A, 20), true))) {
        assertThat(decide(SEAL, SEAL, B, YES, YES, third))
            .isEqualTo(refused(new StartVerdict.NoMajority(2, 4), Remedy.RECONNECT));
      }
    }
  }

  @Nested
  class ByTheClusterRecord {
    private static final InSyncRecord ONLY_B =
        new InSyncRecord(only(B, 20), Map.of(A.deviceUuid(), 10L), 20, OptionalLong.empty());

    private StartVerdict decide(StoredRecord record, boolean membersMissing, Superblock... disks) {
      var available =
          new AvailableDisks(
              Stream.of(disks).collect(toMap(Superblock::deviceUuid, Superblock::events)),
              Stream.of(disks).collect(toMap(StartRulesTest::name, disk -> disk)),
              membersMissing);
      return StartRules.decide(new StartEvidence.Cluster(available, record));
    }

    @ParameterizedTest(name = "{0}")
    @CsvSource({
      "a member, 1, 20, false, true, false",
      "a member after a crash before its superblock was written, 1, 18, false, true, false",
      "a member that was restored from a snapshot, 1, 17, false, true, true",
      "a whole array that was restored from a backup, 1, 17, false, false, false",
      "a failed disk, 0, 10, false, true, true",
      "a disk that a forced start abandoned, 0, 10, false, false, true",
      "a failed disk that received the last superblock, 0, 20, false, true, true",
      "a disk with an interrupted change, 0, 21, true, true, true",
      "a disk that failed before there was a record, 2, 5, false, true, true",
      "a disk that Linux re-added, 0, 21, false, true, false",
      "a disk that Linux started alone, 0, 11, false, false, false",
      "an array that was re-created with the same UUID, 2, 0, false, false, false"
    })
    void theRecordDeterminesWhetherADiskIsStale(
        String what, int number, long events, boolean interrupted, boolean missing, boolean stale) {
      Superblock disk =
          disk(number, events, 0, 1).toBuilder().recoveryOffset(interrupted ? 0b10 : 0).build();
      var cause = new StartVerdict.StaleByRecord(List.of(name(disk)), only(B, 20));

      assertThat(decide(ONLY_B, missing, disk))
          .as(what)
          .isEqualTo(stale ? refused(cause, Remedy.USE_CURRENT_DISKS_OR_FORCE) : ALLOWED);
    }

    @Test
    void oneCurrentDiskIsEnough() {
      assertThat(decide(ONLY_B, true, A, B_WITHOUT_A)).isEqualTo(ALLOWED);
    }

    @Test
    void anAbandonedDiskDoesNotOverrideTheDiskOfAForcedStart() {
      var record =
          new InSyncRecord(only(B, 15), Map.of(A.deviceUuid(), 30L), 15, OptionalLong.empty());
      var disks =
          new AvailableDisks(
              Map.of(A.deviceUuid(), 30L, B.deviceUuid(), 15L),
              Map.of("a", disk(0, 30, 0, ROLE_FAULTY)),
              false);

      assertThat(StartRules.decide(new StartEvidence.Cluster(disks, record)))
          .isInstanceOf(Refused.class);
    }

    @Test
    void anUnreadableRecordRefusesOnlyADegradedStartAndAnAbsentOneRefusesNone() {
      var unreadable = new StartEvidence.UnreadableRecord("damaged");

      assertThat(decide(unreadable, true, A))
          .isEqualTo(
              refused(
                  new StartVerdict.RecordUnreadable("damaged"), Remedy.USE_CURRENT_DISKS_OR_FORCE));
      assertThat(decide(unreadable, false, A, B)).isEqualTo(ALLOWED);
      assertThat(decide(new StartEvidence.NoRecord(), true, A)).isEqualTo(ALLOWED);
    }
  }

  /** A node starts an array degraded only if the exception's remedy says that this can help. */
  @ParameterizedTest
  @CsvSource({
    "RECONNECT_OR_RUN, DEGRADED_START",
    "USE_CURRENT_DISKS_OR_FORCE, OPERATOR",
    "USE_CURRENT_DISKS, UNSPECIFIED",
    "USE_DISKS_OF_PEERS, UNSPECIFIED",
    "USE_REPLACEMENT, UNSPECIFIED",
    "USE_REPLACEMENT_OR_FORCE, UNSPECIFIED",
    "RECONNECT, UNSPECIFIED",
    "CHOOSE_ONE_SIDE, UNSPECIFIED"
  })
  void aRefusalBecomesAnExceptionWithARemedy(Remedy remedy, ArrayException.Remedy expected) {
    ArrayException exception =
        catchThrowableOfType(
            ArrayException.class, refused(new StartVerdict.NewerVote(), remedy)::orThrow);

    assertThat(exception.reason()).isEqualTo(ArrayException.Reason.PROTECTED);
    assertThat(ArrayException.remedyOf(exception)).isEqualTo(expected);
  }
}

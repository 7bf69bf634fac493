package io.mirrorctl.core.array.internal.assembly;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Consent;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Disk;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.InSyncRecord;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.LastUse;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.PlacedDisk;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Vote;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Allowed;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Refused;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Remedy;
import io.mirrorctl.core.format.Superblock;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Random;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Properties that the verdicts on generated arrays must have, however the rules change. */
class StartRulesPropertyTest {
  private static final int SEEDS = 60_000;

  private static final Consent NONE = new Consent(false, false, false);
  private static final Consent RUN = new Consent(true, false, false);
  private static final Consent RUN_FORCE = new Consent(true, true, false);

  private final Set<Remedy> remedies = EnumSet.noneOf(Remedy.class);

  @Tag("slow")
  @Test
  void theSuperblocksAllowAMissingMemberOnlyIfThatIsSafeOrAccepted() {
    for (long seed : Seeds.of(SEEDS).toArray()) {
      Random random = random(seed);
      List<Superblock> disks =
          RandomArrayHistory.someOf(RandomArrayHistory.superblocks(random), random);
      Superblock.freshest(disks.stream())
          .ifPresent(freshest -> checkSuperblocks(seed, disks, freshest, random.nextInt(4) > 0));
    }
    assertThat(remedies)
        .isEqualTo(
            EnumSet.complementOf(EnumSet.of(Remedy.RECONNECT, Remedy.USE_CURRENT_DISKS_OR_FORCE)));
  }

  private void checkSuperblocks(
      long seed, List<Superblock> all, Superblock freshest, boolean alone) {
    List<PlacedDisk> disks = all.stream().map(disk -> place(disk, freshest)).toList();
    Function<Consent, StartVerdict> verdicts =
        consent ->
            StartRules.decide(new StartEvidence.Superblocks(consent, disks, freshest, alone));
    checkConsent(seed, verdicts);
    if (!(verdicts.apply(alone ? NONE : RUN_FORCE) instanceof Allowed)) {
      return;
    }
    List<Integer> present =
        disks.stream()
            .filter(disk -> disk.role() >= 0)
            .map(disk -> disk.superblock().devNumber())
            .toList();
    List<Integer> roles = IntStream.range(0, freshest.raidDisks()).boxed().toList();
    boolean isComplete = roles.stream().flatMapToInt(freshest::holders).allMatch(present::contains);
    List<Integer> inSyncRoles =
        disks.stream().filter(PlacedDisk::isInSync).map(PlacedDisk::role).toList();
    assertThat(inSyncRoles).as("seed %d", seed).isNotEmpty();
    assertThat(isComplete || (alone && roles.size() > 1 && inSyncRoles.containsAll(roles)))
        .as("seed %d", seed)
        .isTrue();
  }

  @Test
  void onlyAForcedStartUsesNothingButDisksThatHadFailedOnThisNode() {
    for (long seed : Seeds.of(SEEDS).toArray()) {
      Random random = random(seed);
      List<Disk> all =
          RandomArrayHistory.superblocks(random).stream()
              .map(disk -> new Disk(name(disk), disk))
              .toList();
      List<Disk> visible = RandomArrayHistory.someOf(all, random);
      List<Disk> selected = RandomArrayHistory.someOf(visible, random);
      Disk holder = all.get(random.nextInt(all.size()));
      var lastUse = new LastUse(Set.of(holder.superblock().deviceUuid()), List.of(holder.name()));
      Function<Consent, StartVerdict> verdicts =
          consent ->
              StartRules.decide(
                  new StartEvidence.Scan(
                      "vol", consent, selected, false, visible, Optional.of(lastUse)));

      checkConsent(seed, verdicts);
      if (!selected.contains(holder)) {
        assertThat(verdicts.apply(RUN)).as("seed %d", seed).isInstanceOf(Refused.class);
      }
    }
    assertThat(remedies)
        .containsExactly(Remedy.USE_CURRENT_DISKS, Remedy.USE_CURRENT_DISKS_OR_FORCE);
  }

  /** Checks that more consent never causes a refusal, and that an advised option works. */
  private void checkConsent(long seed, Function<Consent, StartVerdict> verdicts) {
    boolean mustAllow = false;
    for (Consent consent : List.of(NONE, RUN, RUN_FORCE)) {
      if (verdicts.apply(consent) instanceof Refused refused) {
        assertThat(mustAllow).as("seed %d: %s", seed, refused).isFalse();
        remedies.add(refused.remedy());
        checkDeclaredOptions(StartRefusalRenderer.toException(refused));
        Optional<Consent> advised =
            switch (refused.remedy()) {
              case RECONNECT_OR_RUN -> Optional.of(RUN);
              case USE_CURRENT_DISKS_OR_FORCE, USE_REPLACEMENT_OR_FORCE -> Optional.of(RUN_FORCE);
              default -> Optional.empty();
            };
        advised.ifPresent(options ->
            assertThat(verdicts.apply(options)).as("seed %d", seed).isInstanceOf(Allowed.class));
      } else {
        mustAllow = true;
      }
    }
  }

  private static void checkDeclaredOptions(ArrayException refusal) {
    assertThat(ArrayException.optionsOf(refusal))
        .as(refusal.getMessage())
        .containsExactlyInAnyOrderElementsOf(
            Stream.of(ArrayException.Option.values())
                .filter(option -> refusal.getMessage().contains(option.flag()))
                .toList());
  }

  /**
   * A majority of the nodes stores each change of the members. ZooKeeper may then return to any
   * earlier state, together with the votes that the nodes had published in that state.
   */
  @Test
  void theVotesNeverProveARecordFromABackup() {
    int proven = 0;
    for (long seed : Seeds.of(SEEDS).toArray()) {
      Random random = random(seed);
      int voters = 1 + random.nextInt(5);
      int latest = random.nextInt(3);
      int stored = random.nextInt(latest + 1);
      int informed = voters / 2 + 1 + random.nextInt(voters - voters / 2);
      List<Vote> votes = new ArrayList<>();
      for (int node = 0; node < voters; node++) {
        boolean isUp = random.nextInt(3) > 0;
        int known = node < informed ? latest : random.nextInt(latest + 1);
        int copy = isUp ? known : stored;
        // A node that stores every record need not have run the array with the latest one.
        votes.add(
            random.nextBoolean()
                ? new Vote(membersAfter(copy), isUp)
                : new Vote(membersAfter(random.nextInt(copy + 1)), isUp, OptionalLong.of(copy)));
      }
      OptionalLong seal = OptionalLong.of(0);
      var record = new InSyncRecord(membersAfter(stored), Map.of(), stored, seal);

      StartVerdict verdict =
          StartRules.decide(
              new StartEvidence.Votes(Optional.of(record), seal, voters, votes, Map.of()));

      if (verdict instanceof Allowed) {
        assertThat(stored).as("seed %d", seed).isEqualTo(latest);
        proven++;
      }
    }
    assertThat(proven).isPositive();
  }

  private static InSyncMembers membersAfter(int changes) {
    return new InSyncMembers(changes, ImmutableMap.of(new UUID(0, changes), "disk"));
  }

  private static PlacedDisk place(Superblock disk, Superblock freshest) {
    int role = freshest.roleOf(disk.devNumber());
    return disk.isActive() && role < freshest.raidDisks() && disk.keepsUpWith(freshest)
        ? new PlacedDisk(name(disk), disk, role, AssemblyPlan.activeState(disk))
        : new PlacedDisk(name(disk), disk, -1, new MemberState.Faulty("stale"));
  }

  private static String name(Superblock disk) {
    return disk.deviceUuid().toString();
  }

  /** Consecutive seeds would give {@link Random} nearly equal first values. */
  private static Random random(long seed) {
    return Random.from(new SplittableRandom(seed));
  }
}

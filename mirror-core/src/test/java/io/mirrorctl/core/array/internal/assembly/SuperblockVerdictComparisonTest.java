package io.mirrorctl.core.array.internal.assembly;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Compares the assembly plan with that of release 656317ae. */
@Tag("slow")
class SuperblockVerdictComparisonTest {
  @Test
  void theVerdictsAreEqual() throws Exception {
    var comparison =
        new VerdictComparison(
            "allowed [[], []",
            "the replacement disk is missing",
            "started without",
            "were used separately",
            "records different roles",
            "no in-sync member",
            "other nodes are running",
            "was being replaced",
            "writes that reached only that disk",
            "start the array with the replacement disk",
            "members are missing or stale",
            "re-added (",
            "both claim role");
    for (int seed = 0; seed < VerdictComparison.CASES; seed++) {
      var random = new Random(seed * 0x9E3779B97F4A7C15L);
      List<CandidateDisk> disks =
          RandomArrayHistory.someOf(RandomArrayHistory.superblocks(random), random).stream()
              .map(SuperblockVerdictComparisonTest::candidate)
              .toList();
      ArrayOptions options =
          ArrayOptions.DEFAULT
              .withRun(random.nextBoolean())
              .withForce(random.nextInt(3) == 0)
              .withReadOnly(random.nextInt(3) == 0);
      boolean alone = random.nextInt(4) > 0;
      comparison.compare(
          seed,
          () -> {
            var plan = ReleasedAssemblyPlan.of(disks, options, alone);
            return List.of(
                plan.notices(),
                ReleasedMissingMemberCheck.of(plan.placements(), plan.freshest()).numbers(),
                plan.placements().stream().map(p -> p.role() + " " + p.state()).toList());
          },
          () -> {
            var plan = AssemblyPlan.of(disks, options, alone);
            return List.of(
                plan.notices().stream().map(AssemblyNotice::text).toList(),
                plan.missingNumbers(),
                plan.placements().stream().map(p -> p.role() + " " + p.state()).toList());
          });
    }
    comparison.assertAllKindsOccurred();
  }

  private static CandidateDisk candidate(Superblock superblock) {
    String name = "disk" + superblock.deviceUuid().getLeastSignificantBits();
    var device =
        (BlockDevice)
            Proxy.newProxyInstance(
                BlockDevice.class.getClassLoader(),
                new Class<?>[] {BlockDevice.class},
                (self, method, arguments) ->
                    switch (method.getName()) {
                      case "name" -> name;
                      case "hashCode" -> System.identityHashCode(self);
                      case "equals" -> System.identityHashCode(self) == arguments[0].hashCode();
                      default -> throw new AssertionError(method);
                    });
    var metadata =
        new MemberMetadata(
            name,
            128,
            new SuperblockReadResult.Absent("unused"),
            BitmapKind.NONE,
            ImmutableList.of(),
            Optional.empty(),
            new BadBlockLogReadResult.Absent());
    return new CandidateDisk(device, metadata, superblock);
  }
}

package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.assembly.RandomArrayHistory;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.array.internal.assembly.StartRules;
import io.mirrorctl.core.array.internal.assembly.VerdictComparison;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Compares the selection among generated disk files with that of release 656317ae. */
@Tag("slow")
class ScanVerdictComparisonTest {
  private static final int REQUESTS_PER_ARRAY = 10;

  @TempDir Path directory;

  private final MemberDiskScanner scanner =
      new MemberDiskScanner(List.of(), new DiskOpener(NbdClientTls.DEFAULT), Env.system());

  @Test
  void theSelectionsAreEqual() throws Exception {
    var comparison =
        new VerdictComparison(
            "allowed",
            "left out: ",
            "is also a member",
            "had failed when this node",
            "kept running without",
            "your list of disks is incomplete",
            "reconnect the missing disk",
            "cannot be found now",
            "omit that disk");
    for (int seed = 0; seed < VerdictComparison.CASES / 10 / REQUESTS_PER_ARRAY; seed++) {
      var random = new Random(seed * 0x9E3779B97F4A7C15L);
      List<Superblock> all = RandomArrayHistory.superblocks(random);
      List<String> names = new ArrayList<>();
      for (Superblock disk : all) {
        Path parent = Files.createDirectories(directory.resolve("d" + random.nextInt(2)));
        Path file = parent.resolve("disk " + names.size());
        names.add(file.toString());
        if (random.nextInt(5) > 0) {
          ByteBuffer content = ByteBuffer.allocate(128 * 512);
          content.position(8 * 512).put(SuperblockCodec.encode(disk));
          Files.write(file, content.array());
        }
      }
      for (int i = 0; i < REQUESTS_PER_ARRAY; i++) {
        compare(comparison, seed, all, names, random);
      }
      for (String name : names) {
        Files.deleteIfExists(Path.of(name));
      }
    }
    comparison.assertAllKindsOccurred();
  }

  private void compare(
      VerdictComparison comparison,
      int seed,
      List<Superblock> all,
      List<String> names,
      Random random)
      throws Exception {
    var request =
        new NodeRequest.Assemble(
            "vol",
            RandomArrayHistory.someOf(RandomArrayHistory.someOf(names, random), random),
            random.nextBoolean(),
            random.nextInt(4) == 0,
            random.nextInt(4) == 0,
            false);
    var last = new LastKnownDisks(Optional.empty());
    if (random.nextInt(3) > 0) {
      List<UUID> holders =
          RandomArrayHistory.someOf(all, random).stream()
              .skip(random.nextInt(2))
              .map(Superblock::deviceUuid)
              .toList();
      last.record(
          "vol",
          new LastKnownDisks.ArrayDisks(
              random.nextInt(10) > 0 ? RandomArrayHistory.ARRAY : new UUID(2, 2),
              ImmutableList.copyOf(RandomArrayHistory.someOf(names, random)),
              ImmutableList.copyOf(holders)));
    }
    List<String> host = random.nextBoolean() ? List.of() : RandomArrayHistory.someOf(names, random);
    DiskCatalog.Survey survey =
        new DiskCatalog(
                scanner, new StartupAssemblyList(List.of(), ScanConfig.NONE), last, () -> host)
            .survey(request, Set.of());
    Optional<UUID> uuid = Optional.of(RandomArrayHistory.ARRAY).filter(_ -> random.nextInt(3) == 0);
    comparison.compare(
        seed,
        () -> {
          var selection = ReleasedAssemblyDiskSelector.of(request, uuid, survey);
          return List.of(selection.disks(), selection.notices());
        },
        () -> {
          var selection = AssemblyDiskSelector.of(request, uuid, survey);
          return List.of(selection.disks(), selection.notices());
        });
  }

  @Test
  void theVerdictsOnAnUnopenedDiskAreEqual() throws Exception {
    var comparison = new VerdictComparison("allowed", "has the newest data");
    var failure = new IOException("disk is busy");
    for (int seed = 0; seed < VerdictComparison.CASES / 10; seed++) {
      var random = new Random(seed * 0x9E3779B97F4A7C15L);
      List<Superblock> all =
          RandomArrayHistory.someOf(RandomArrayHistory.superblocks(random), random);
      Optional<Superblock> unopened =
          Optional.of(all.getFirst()).filter(_ -> random.nextInt(5) > 0);
      List<Superblock> opened = all.subList(1, all.size());
      comparison.compare(
          seed,
          () -> {
            ReleasedAssemblyDiskSelector.refuseNewer(failure, unopened, opened);
            return List.of();
          },
          StartRules.decide(new StartEvidence.UnopenedDisk("disk is busy", unopened, opened))
              ::orThrow);
    }
    comparison.assertAllKindsOccurred();
  }
}

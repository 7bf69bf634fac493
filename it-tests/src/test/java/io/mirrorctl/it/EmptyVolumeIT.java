package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests what empty space costs a real node. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class EmptyVolumeIT {
  private static final long GIB = 1L << 30;

  @TempDir Path directory;

  private NodeProcess start() throws IOException {
    Path config = directory.resolve("n1.yaml");
    if (!Files.exists(config)) {
      var yaml = new StringBuilder("pools:\n");
      for (String name : List.of("a", "b")) {
        Path files = Files.createDirectory(directory.resolve(name));
        UUID uuid =
            PoolMarker.adopt(files, Optional.empty(), OptionalDouble.of(1000), Env.system()).uuid();
        yaml.append("- {name: %s, uuid: %s, path: %s}\n".formatted(name, uuid, files));
      }
      Files.writeString(config, yaml);
    }
    List<String> command =
        new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory.resolve("state")));
    command.addAll(Jvm.mirrorctl());
    command.addAll(StoredData.nodeOptions(directory, "n1"));
    command.add("--config=" + config);
    return NodeProcess.ofCommand(directory.resolve("log"), command);
  }

  private static long writtenBytes(NodeProcess node) throws IOException {
    Matcher bytes =
        Pattern.compile("(?m)^write_bytes: (\\d+)")
            .matcher(Files.readString(Path.of("/proc/" + node.pid() + "/io")));
    assertThat(bytes.find()).isTrue();
    return Long.parseLong(bytes.group(1));
  }

  @Test
  void anEmptyVolumeIsAHoleAndCausesFewWrites() throws Exception {
    HostPrerequisites.requirePrograms("qemu-img");
    try (NodeProcess node = start()) {
      ClusterNodes.ask(node, VolumeChange.Create.of("m", 32 * GIB).withPools("a", "b"));
      ChecksumArrays.awaitChecksums(node);

      assertThat(writtenBytes(node)).as("all pages would take 66 MiB").isLessThan(16 << 20);
      String uri = node.ready().uri("m");
      assertThat(Tool.of("qemu-img", "map", "-f", "raw", "--output=json", uri).run().out())
          .contains("\"zero\": true")
          .doesNotContain("\"zero\": false");
    }
  }

  @Repetition(of = "anEmptyVolumeIsAHoleAndCausesFewWrites")
  @Test
  void spaceThatIsAddedToAVolumeOfAnEarlierReleaseIsVerified() throws Exception {
    StoredData.unpack(5, "large", directory);
    try (NodeProcess node = start()) {
      ChecksumArrays.assertFilledWith(node, GIB, 'a');
      MemberFiles.mirrorctl("grow", "m", "--size=4G", "--socket=" + node.ready().socket()).run();
      ChecksumArrays.awaitChecksums(node);
      ChecksumArrays.awaitConversion(node);
      assertThat(node.terminate()).as(node.log()).isZero();
    }
    try (var members =
        Files.newDirectoryStream(
            directory.resolve("a"),
            file -> MemberFileName.tryParse(file.getFileName().toString()).isPresent())) {
      MemberFiles.corrupt(members.iterator().next(), 3 * GIB);
    }
    try (NodeProcess node = start()) {
      ChecksumArrays.assertFilledWith(node, GIB, 'a');
      assertThat(ChecksumArrays.checkAndRepair(node).mendedBytes()).isEqualTo(4096);
      assertThat(ClusterNodes.detail(node).checksums().orElseThrow().unresolvedBlocks()).isZero();
    }
  }
}

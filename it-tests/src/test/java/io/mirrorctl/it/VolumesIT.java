package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeConfig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests volumes with the kernel and with mdadm. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class VolumesIT {
  private static final VolumeChange.Create DB =
      VolumeChange.Create.of("db", 16 << 20).withPools("a", "b");

  @TempDir Path directory;

  private NodeConfig standalone() throws IOException {
    List<PoolConfig> pools = new ArrayList<>();
    for (String name : List.of("a", "b")) {
      pools.add(
          PoolConfig.ofDirectory(
              name, Files.createDirectory(directory.resolve(name)), Env.system()));
    }
    return NodeConfig.of("n1")
        .withSocket(directory.resolve("n1.sock"))
        .withScan(ScanConfig.NONE.withLast(directory.resolve("state/mirrorctl/nodes/n1.json")))
        .withVolumes(VolumeConfig.of(pools.toArray(PoolConfig[]::new)));
  }

  private Tool mirrorctl(Object... arguments) {
    List<Object> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return Tool.of(command)
        .environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run"))
        .environment("MIRRORCTL_SOCKET", directory.resolve("n1.sock"));
  }

  @Test
  void anAttachedVolumeHoldsAFileSystemThatIsReadableFromAMember() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4", "debugfs", "mdadm");
    Path mountPoint = Files.createDirectory(directory.resolve("mnt"));
    try (MirrorNode node = MirrorNode.start(standalone())) {
      VolumeChange.Created volume = node.createVolume(DB);
      try {
        mirrorctl("attach", "db", "--mkfs", "ext4", "--at", mountPoint).run();
        Files.writeString(mountPoint.resolve("file"), "kept");
        node.growVolume("db", 32 << 20);
        assertThatThrownBy(() -> node.deleteVolume("db")).isInstanceOf(ArrayException.class);
      } finally {
        mirrorctl("detach", "db").runUnchecked();
      }
      node.stop("db");

      String member = volume.members().getFirst().disk();
      String superblock = Tool.of("mdadm", "--examine", member).run().out();
      assertThat(superblock).contains(MdUuid.format(volume.uuid()), "raid1", "- correct", "AA");
      Matcher offset = Pattern.compile("Data Offset : (\\d+) sectors").matcher(superblock);
      assertThat(offset.find()).isTrue();
      String data = member + "?offset=" + 512 * Long.parseLong(offset.group(1));
      assertThat(Tool.of("debugfs", "-R", "cat file", data).run().out()).isEqualTo("kept");
      assertThat(node.deleteVolume("db").pendingFiles()).isEmpty();
    }
  }
}

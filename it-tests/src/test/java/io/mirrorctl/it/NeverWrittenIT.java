package io.mirrorctl.it;

import static java.nio.file.StandardOpenOption.WRITE;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.NeverWrittenMark;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NbdExportInfoQuery;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the never-written mark with {@code attach --mkfs}, earlier releases and Linux. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class NeverWrittenIT {
  private static final int DISK_BYTES = 64 << 20;

  /** An offset that no sample covers, as long as the space around it is allocated. */
  private static final long HIDDEN = (30 << 20) + 20_480;

  @TempDir Path directory;
  private final List<NodeProcess> running = new ArrayList<>();
  private List<Path> disks;

  @BeforeEach
  void name() {
    disks = List.of(directory.resolve("a"), directory.resolve("b"));
  }

  @AfterEach
  void stop() {
    running.reversed().forEach(NodeProcess::close);
  }

  private NodeProcess start(String name, String... more) {
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory));
    command.addAll(Jvm.mirrorctl());
    command.addAll(List.of("node", "--name", name, "--assemble", MemberFiles.assemble("m", disks)));
    command.addAll(List.of("--socket", directory.resolve(name + ".sock").toString()));
    command.addAll(List.of("--nbd", "unix:" + directory.resolve(name + ".nbd")));
    command.addAll(List.of(more));
    NodeProcess node =
        NodeProcess.ofCommand(directory.resolve(name + running.size() + ".log"), command);
    running.add(node);
    ClusterNodes.awaitExport(node);
    return node;
  }

  private NodeProcess join(String name, EmbeddedZooKeeper zookeeper) {
    return start(name, "--cluster=c", "--zookeeper", zookeeper.connectString());
  }

  private static void terminate(NodeProcess node) throws Exception {
    assertThat(node.terminate()).as(node.log()).isZero();
  }

  private static boolean isNeverWritten(NodeProcess node) throws IOException {
    return NbdExportInfoQuery.isNeverWritten(
        NbdUri.parse(node.ready().uri("m")),
        NbdClientConfig.DEFAULT.withTimeouts(TestTimeout.AFTER, TestTimeout.AFTER),
        Env.system());
  }

  private Tool.Output mirrorctl(Object... arguments) {
    return MemberFiles.mirrorctl(arguments)
        .environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run"))
        .runUnchecked();
  }

  private void assertMkfsExitsWith(int status, NodeProcess node) {
    try {
      Tool.Output output =
          mirrorctl("attach", "m", "--mkfs=ext4", "--via=fuse", "--socket", node.ready().socket());
      assertThat(output.status()).as(output.err()).isEqualTo(status);
    } finally {
      var _ = mirrorctl("detach", "m", "--force");
    }
  }

  /**
   * The disks hold a byte that only a full read finds. The array is therefore formatted only if the
   * full read is skipped.
   */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void mkfsSkipsTheFullReadOnlyIfNoNodeHasWritten(boolean written) throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4");
    for (Path disk : disks) {
      Files.write(disk, new byte[DISK_BYTES]);
      try (FileChannel file = FileChannel.open(disk, WRITE)) {
        file.write(ByteBuffer.wrap(new byte[] {1}), HIDDEN);
      }
    }
    MemberFiles.mirrorctl("create", "m", disks.get(0), disks.get(1), "--cluster=c", "--checksums")
        .run();
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      NodeProcess one = join("n1", zookeeper);
      NodeProcess two = join("n2", zookeeper);
      ClusterNodes.awaitInSync(one);
      if (written) {
        try (NbdDevice client = ClusterNodes.connect(one)) {
          client.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
        }
      }
      assertMkfsExitsWith(written ? 4 : 0, two);
      assertThat(isNeverWritten(one)).isFalse();
      terminate(two);
      terminate(one);
    }
  }

  /** Reading the holes of this array would take hours. */
  @Test
  void mkfsFindsDataWithoutReadingHoles() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4");
    Tool.of("truncate", "-s", "4T", disks.get(0), disks.get(1)).run();
    MemberFiles.mirrorctl(
            "create", "m", disks.get(0), disks.get(1), "--assume-clean", "--no-checksums")
        .run();
    NodeProcess node = start("n1");
    try (NbdDevice client = ClusterNodes.connect(node)) {
      // The samples cover the start of an allocated range, but not its last byte.
      int length = 16 << 20;
      client.write(
          3L << 40, ByteBuffer.allocate(length).put(length - 1, (byte) 1), WriteOption.NONE);
    }
    assertMkfsExitsWith(4, node);
  }

  @Tag("nightly")
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  @Timeout(value = 30, unit = TimeUnit.MINUTES, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
  void aWriteByLinuxVoidsTheMark(boolean clustered) throws Exception {
    if (clustered) {
      MemberFiles.createShared(16 << 20, disks.get(0), disks.get(1));
    } else {
      MemberFiles.create(16 << 20, disks.get(0), disks.get(1));
    }
    assertThat(hasMark(disks.getFirst())).isTrue();
    Path kept = directory.resolve("kept");
    assertThat(KernelCheck.of(disks.get(0), disks.get(1)).writing().keepIn(kept).run())
        .containsEntry("write_rc", "0");
    assertThat(hasMark(kept.resolve("m0.img"))).isFalse();
    assertThat(hasMark(kept.resolve("m1.img"))).isFalse();
  }

  private static boolean hasMark(Path disk) throws IOException {
    try (FileDevice device = FileDevice.open(disk, new DeviceAccess.ReadOnly())) {
      return NeverWrittenMark.isOn(device);
    }
  }
}

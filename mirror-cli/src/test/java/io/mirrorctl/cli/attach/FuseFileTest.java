package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.GiveUp;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.HostNeeds;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Used by other processes, as {@link FuseFile} wants it. */
@Timeout(GiveUp.SECONDS)
class FuseFileTest {
  private static final int BYTES = 3 << 20;

  @TempDir Path directory;
  private final ForgetfulNodes nodes = new ForgetfulNodes(BYTES);
  private final CountDownLatch ended = new CountDownLatch(1);
  private Path file;
  private SteadyDevice device;

  @BeforeEach
  void mount() throws IOException {
    HostNeeds.requireRoot();
    file = Files.createFile(directory.resolve("file"));
    device = SteadyDevice.connect("vol", List.of(nodes.way()), _ -> {}, Env.system());
    FuseFile.mount(file, device, ended::countDown, Env.system());
  }

  @AfterEach
  void unmount() throws Exception {
    if (device != null) {
      HostProgram.run("umount", file.toString());
      assertThat(ended.await(GiveUp.SECONDS, TimeUnit.SECONDS)).isTrue();
      device.close();
    }
  }

  private void copy(Path from, Path to, String... more) throws IOException {
    var command = new ArrayList<>(List.of("dd", "if=" + from, "of=" + to, "bs=1M"));
    command.addAll(List.of(more));
    String _ = HostProgram.run(command.toArray(String[]::new));
  }

  @Test
  void whatIsWrittenIsOnTheDeviceAndIsRead() throws IOException {
    byte[] content = new byte[BYTES];
    new Random(1).nextBytes(content);
    Path source = Files.write(directory.resolve("source"), content);

    copy(source, file, "conv=notrunc,fsync");
    assertThat(nodes.durable()).isEqualTo(content);

    Path copy = directory.resolve("copy");
    copy(file, copy);
    assertThat(copy).hasBinaryContent(content);
  }

  @Test
  void whatIsDiscardedOrZeroedReadsAsZeroes() throws IOException {
    byte[] content = new byte[BYTES];
    new Random(1).nextBytes(content);
    copy(Files.write(directory.resolve("source"), content), file, "conv=notrunc,fsync");

    String offset = Integer.toString(1 << 20);
    HostProgram.run("fallocate", "--punch-hole", "-o", "0", "-l", "512", file.toString());
    HostProgram.run("fallocate", "--zero-range", "-n", "-o", offset, "-l", "512", file.toString());

    Arrays.fill(content, 0, 512, (byte) 0);
    Arrays.fill(content, 1 << 20, (1 << 20) + 512, (byte) 0);
    assertThat(nodes.durable()).isEqualTo(content);
  }

  @Test
  void aRequestToReserveStorageIsRefusedAndErasesNothing() throws IOException {
    byte[] content = new byte[BYTES];
    new Random(1).nextBytes(content);
    copy(Files.write(directory.resolve("source"), content), file, "conv=notrunc,fsync");

    assertThatThrownBy(() -> HostProgram.run("fallocate", "-l", "512", file.toString()))
        .hasMessageContaining("supported");
    assertThatThrownBy(() -> HostProgram.run("fallocate", "-n", "-l", "512", file.toString()))
        .hasMessageContaining("supported");
    assertThat(nodes.durable()).isEqualTo(content);

    HostProgram.run("fallocate", "--punch-hole", "-l", "512", file.toString());
    assertThat(nodes.durable()).startsWith(new byte[512]);
  }

  /** Else fstrim would write zeroes to all that is free. */
  @Test
  void whatDisksCannotGiveBackIsNotDiscarded() throws IOException {
    var untrimmed =
        new ForwardingDevice(device) {
          @Override
          public Set<DeviceFeature> features() {
            return Set.of(DeviceFeature.DISCARD);
          }
        };
    String other = Files.createFile(directory.resolve("other")).toString();
    FuseFile.mount(Path.of(other), untrimmed, () -> {}, Env.system());
    try {
      assertThatThrownBy(() -> HostProgram.run("fallocate", "--punch-hole", "-l", "512", other))
          .hasMessageContaining("unsupported");
    } finally {
      HostProgram.run("umount", other);
    }
  }

  @Test
  void anErrorIsOneForWhoeverReads() {
    nodes.refuseBelow(1);
    assertThatThrownBy(() -> copy(file, Path.of("/dev/null")))
        .hasMessageContaining("Input/output error");
  }

  @Test
  void itHasTheSizeThatTheDeviceHas() throws IOException {
    assertThat(HostProgram.run("stat", "-c", "%s", file.toString())).isEqualTo("" + BYTES);

    nodes.resize(2 * BYTES);
    long _ = device.remeasure();

    assertThat(HostProgram.run("stat", "-c", "%s", file.toString())).isEqualTo("" + 2 * BYTES);
  }
}

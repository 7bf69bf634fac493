package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.SealedBlocks;
import io.mirrorctl.core.pool.ImageRig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that rollbacks and incremental exports carry a change that keeps a block's checksum. */
@Tag("slow")
class EqualChecksumsTest {
  @TempDir Path directory;
  private Host host;
  private Path backups;
  private int number;
  private byte[] previous = new byte[0];

  private byte[] contents() throws IOException {
    try (BlockDevice volume = host.node().device("db")) {
      return ImageRig.read(volume, 0, (int) volume.sizeBytes());
    }
  }

  /** Changes a block to its twin, and carries all changes to the backup, back, and forth. */
  private void step() throws IOException {
    try (BlockDevice volume = host.node().device("db")) {
      ImageRig.write(volume, 4096, SealedBlocks.twinOf(ImageRig.read(volume, 4096, 4096)));
      volume.flush();
    }
    byte[] current = contents();
    String base = "s" + number;
    number++;
    String snapshot = "db@s" + number;
    host.run(0, "snapshot", snapshot);
    String increment =
        host.run(0, "export", snapshot, backups, "--qcow2", "--since", base, "--json")
            .json()
            .get("path")
            .asString();
    Path expected = Files.write(directory.resolve("expected"), current);
    HostCommands.run("qemu-img", "compare", "-F", "raw", increment, expected.toString());

    host.run(0, "rollback", "db@" + base, "--force");
    assertThat(Arrays.mismatch(contents(), Arrays.copyOf(previous, current.length))).isNegative();
    host.run(0, "rollback", snapshot, "--force");
    assertThat(Arrays.mismatch(contents(), current)).isNegative();
    previous = current;
  }

  @Test
  void theChangeIsCarriedAcrossATrimAGrowthAResyncAndAReplacement() throws Exception {
    HostPrerequisites.requirePrograms("qemu-img");
    backups = Files.createDirectory(directory.resolve("backups"));
    try (VolumeHosts hosts = VolumeHosts.standalone(directory)) {
      host = hosts.withReflinks().start("h", "a", "b", "c");
      host.run(0, "create", "db", "--size=4M", "h:a", "h:b");
      host.write("db", 7);
      previous = contents();
      host.run(0, "snapshot", "db@s0");
      host.run(0, "export", "db@s0", backups, "--qcow2");

      host.run(0, "grow", "db", "--size=8M");
      try (BlockDevice volume = host.node().device("db")) {
        volume.discard(MIB / 2, MIB, WriteOption.NONE);
        ImageRig.write(volume, 7 * MIB, SealedBlocks.twinOf(new byte[4096]));
      }
      host.run(0, "wait", "db");
      step();

      host.run(0, "fail", "db", "h:a");
      try (BlockDevice volume = host.node().device("db")) {
        ImageRig.write(volume, 7 * MIB, new byte[4096]);
      }
      host.run(0, "re-add", "db", "h:a");
      host.awaitCopiesIn("db", "h:a", "h:b");
      host.run(0, "replace", "db", "h:b", "--with", "h:c", "--wait");
      host.awaitCopiesIn("db", "h:a", "h:c");
      step();
      host.run(0, "check", "db");
    }
  }
}

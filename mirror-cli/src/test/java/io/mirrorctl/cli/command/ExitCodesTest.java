package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.assertj.core.api.SoftAssertions;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Verifies that the exit status of a refused command tells scripts what to do. Status 1 is worth a
 * retry once the situation has changed, status 2 never is, and status 4 needs a human decision
 * because data might be lost.
 */
class ExitCodesTest {
  @TempDir Path directory;
  private NodeRig rig;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  /**
   * Runs each line as a command. Disks are named by their files, and a comment may follow the
   * command.
   */
  private void assertExitCodes(int code, String commands) {
    var all = new SoftAssertions();
    for (String line : commands.lines().toList()) {
      String command = line.replaceAll(" +#.*", "");
      Cli.Run run = run(command);
      all.assertThat(run.code()).as("%s%n%s%s", command, run.out(), run.err()).isEqualTo(code);
      all.assertThat(run.err()).as(command).startsWith("mirrorctl: ").hasLineCount(1);
    }
    all.assertAll();
  }

  private Cli.Run run(String command) {
    return rig.run(List.of(command.replace("./", directory + "/").split(" ")).toArray());
  }

  private void succeed(String command) {
    Cli.Run run = run(command);
    assertThat(run.code()).as("%s: %s", command, run.err()).isZero();
  }

  @Tag("slow")
  @Test
  void aRetryableFailureExitsWithStatusOne() throws IOException {
    rig.mirror();
    rig.file("empty", NodeRig.DISK_BYTES);
    rig.file("small", 2 << 20);
    rig.members(BitmapKind.INTERNAL, "c", "d");
    assertExitCodes(
        1,
        """
        detail n                          # an array may come
        stop n
        wait n
        check n
        assemble m ./a ./b                # may be stopped
        assemble n ./a                    # in use by m
        assemble n ./nowhere
        assemble n ./empty
        add m ./nowhere
        add m ./b                         # is in it
        add m ./small
        re-add m ./empty                  # was never in it
        re-add m ./b                      # is in sync
        remove m ./b                      # is in use
        remove m ./empty
        fail m ./empty
        replace m ./empty --with ./small
        replace m ./b --with ./small
        repair m --from ./empty
        grow m --size 1T
        grow m --members 1                # two are in use
        confirm m ./empty                 # nobody adds one
        confirm m --missing
        assemble --scan                   # the node has no configuration
        members                           # and no cluster
        locks
        locks m
        eject n2
        leave
        regroup
        add m ./nowhere --dry-run
        remove m ./b --dry-run
        grow m --size 1T --dry-run\
        """);
  }

  @Test
  void theTestOptionReportsHealthInTheExitStatus() throws IOException {
    rig.mirror();
    rig.members(BitmapKind.INTERNAL, "c", "d");
    succeed("wait m");
    succeed("status --test");
    succeed("check m --test");

    succeed("fail m ./b");
    assertThat(run("status --test").code()).isEqualTo(1);
    assertThat(run("status --test").out()).contains("m : degraded");
    succeed("status"); // Without --test, the command succeeds as usual.

    assertThat(run("check n --test").code()).isEqualTo(5);
    assertThat(run("status --test --watch").code()).isEqualTo(2);
    rig.close();
    assertThat(run("status --test").code()).isEqualTo(3);
  }

  @Test
  void aUsageErrorExitsWithStatusTwo() throws IOException {
    rig.mirror();
    rig.file("empty", NodeRig.DISK_BYTES);
    assertExitCodes(
        2,
        """
        detail
        detail m n
        detail a/b
        add m
        add m nbd://
        add m ./empty --colour
        assemble n ./c ./c
        assemble n
        assemble n ./a --scan
        confirm m
        confirm m ./a --missing
        grow m
        grow m --members 0
        grow m --members 9
        grow m --size 0
        grow m --size 1
        grow m --size much
        grow m --bitmap clustered --bitmap-chunk 3K
        grow m --bitmap none --size 4M
        grow m --logical-block-size 1000
        grow m --logical-block-size 512 --members 3
        sync m
        sync m --pause --resume
        sync m --min 2M --max 1M
        wait m --for ever
        wait m --timeout soon
        monitor --exec true --exec-timeout 0\
        """);
  }

  @Test
  void aRiskOfDataLossExitsWithStatusFour() throws IOException {
    rig.mirror();
    rig.members(BitmapKind.INTERNAL, "c", "d");
    rig.members(BitmapKind.CLUSTERED, "e", "f");
    NodeRig.overwrite(rig.file("letters", NodeRig.DISK_BYTES), 0, "dear reader, do not overwrite");
    assertExitCodes(
        4,
        """
        add m ./c                         # holds another array
        add m ./letters
        replace m ./b --with ./c
        replace m ./b --with ./letters
        grow m --size 2M
        assemble n ./c                    # one of two
        assemble n ./e ./f                # other nodes may have it
        add m ./c --dry-run
        grow m --size 2M --dry-run\
        """);
    succeed("fail m ./b");
    assertExitCodes(4, "fail m ./a"); // This is the last member.

    succeed("assemble n ./c --run");
    succeed("stop n");
    assertExitCodes(4, "assemble n ./d --run"); // This disk lacks the later writes.
    succeed("assemble n ./d --run --force");
    assertExitCodes(4, "add n ./c"); // Both disks have been used separately.
    succeed("stop n");
    assertExitCodes(4, "assemble n ./c ./d");
  }
}

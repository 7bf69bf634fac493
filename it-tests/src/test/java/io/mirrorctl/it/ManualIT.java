package io.mirrorctl.it;

import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Manual;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.CleanupMode;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs the manual's command blocks that show no output; {@link ManualExamplesIT} covers the others.
 * Each command must succeed. Host directories are replaced by test directories, disks by files, and
 * hosts by loopback addresses.
 */
@Tag("slow")
class ManualIT {
  private static final long PROCESS = ProcessHandle.current().pid();

  /** Addresses whose ports no other test uses. */
  private static final String NET =
      "127.%d.%d.".formatted(100 + PROCESS / 256 % 100, PROCESS % 256);

  /**
   * Shell definitions for the scripts. {@code ready LOG} waits for the most recently started
   * server.
   */
  private static final String PRELUDE =
      """
      exec 2>&1
      set -e
      PATH=$PWD/bin:$PATH
      ready() { until grep -qs ^ready "$1"; do kill -0 $!; sleep 0.2; done; }
      end() {
        status=$?
        set +e
        [ $status = 0 ] || tail -n 20 ./*.log
        [ ! -e run/mirrorctl/attach/vol/state ] || mirrorctl detach vol --force
        for job in $(jobs -p | tac); do kill $job; wait $job; done 2> /dev/null
        exit $status
      }
      trap end EXIT
      trap 'echo "failed: $BASH_COMMAND"' ERR
      """;

  private static final String SERVER_TLS =
      "--tls-cert /etc/mirrorctl/n1.pem --tls-key /etc/mirrorctl/n1.pem --tls-ca /etc/mirrorctl/ca.pem";

  @TempDir(cleanup = CleanupMode.ON_SUCCESS)
  Path directory;

  /** Runs these script fragments in a shell and returns its output. */
  private String runInShell(String... parts) throws IOException {
    for (String subdirectory : List.of("bin", "etc/mirrorctl", "dev/disk/by-id")) {
      Files.createDirectories(directory.resolve(subdirectory));
    }
    program("mirrorctl", "exec '%s' \"$@\"".formatted(LauncherCommand.command().getFirst()));
    program("systemctl", "echo systemctl \"$@\""); // SystemdUnitsTest checks the units.
    LauncherCommand.of("--version").run(); // This may trigger the build.
    String script =
        String.join("\n", parts)
            .replaceAll(
                "(?<![\\w/])(?=/(etc/mirrorctl|run/mirrorctl|dev/disk|dev/sdx|data)\\b)",
                directory.toString())
            .replace("/usr/share/doc/mirrorctl/", Path.of("../packaging").toAbsolutePath() + "/")
            .replace("sudo mirror-cli/bin/", "")
            .replace("--http :", "--http 127.0.0.1:")
            .replace("127.0.0.1", NET + "1")
            .replace("10.0.0.0/24", "127.0.0.0/8")
            .replace("10.0.0.", NET);
    return Tool.of("bash", Files.writeString(directory.resolve("typed.sh"), PRELUDE + script))
        .directory(directory)
        .environment("XDG_STATE_HOME", directory.resolve("state"))
        .environment("MIRRORCTL_SOCKET", directory.resolve("run/mirrorctl/node.sock"))
        .environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run/mirrorctl"))
        .run()
        .out()
        .replace(directory.toString(), "")
        .replace(NET, "127.0.0.");
  }

  private void program(String name, String text) throws IOException {
    Path file =
        Files.writeString(directory.resolve("bin").resolve(name), "#!/bin/sh\n" + text + "\n");
    Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwxr-xr-x"));
  }

  @Repetition(of = "theDeviceOfACheckoutOutlivesItsNode")
  @Test
  void theFirstCommandsOfACheckoutRunTheDemo() {
    Tool.Output demo =
        Tool.of("bash", "-ec", Manual.block("install.md", "export PATH"))
            .directory(Path.of("..").toAbsolutePath().normalize())
            .run();

    assertThat(demo.out()).contains("All checks passed.");
  }

  @Test
  void theDeviceOfACheckoutOutlivesItsNode() throws IOException {
    HostPrerequisites.requireRoot();
    String write =
        "dd if=/dev/zero of=/run/mirrorctl/attach/vol/device count=1 bs=4k oflag=direct\n";

    String printed =
        runInShell(
            Manual.block("manual-setup.md", "--assemble vol=a.img"),
            "until mirrorctl status --socket n2.sock | grep slots; do kill -0 %1 %2; sleep 1; done",
            "until mirrorctl status --socket n1.sock | grep n2; do kill -0 %1 %2; sleep 1; done",
            Manual.block("manual-setup.md", "kill -9 %2")
                .replaceFirst("kill -9 .*\n", "mirrorctl attach --list\n$0" + write),
            "wait %1");

    assertThat(printed)
        .contains("[2/2] [UU]  slots ", "1+0 records out")
        .containsPattern("(?m)^vol .*n2.nbd");
  }

  @Test
  void oneDiskBecomesAMountedMirror() throws IOException {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("jq", "mkfs.ext4", "e2fsck", "resize2fs");
    String test = Manual.block("reference.md", "status --test");

    String printed =
        runInShell(
            "truncate -s 64M /dev/disk/by-id/NEW /dev/disk/by-id/OLD",
            "mkfs.ext4 -q /dev/disk/by-id/OLD",
            "mirrorctl certificates /etc/mirrorctl n1,10.0.0.1,10.0.0.2 app",
            "mirrorctl node --name n1 --nbd 10.0.0.1:10809 --nbd 10.0.0.2:10809 %s > n1.log 2>&1 &"
                .formatted(SERVER_TLS),
            "ready n1.log",
            Manual.block("whole-disks.md", "create vol missing"),
            Manual.block("mounting.md", "mkfs.ext4"),
            "echo the file is kept > /data/file",
            "set +e",
            test,
            "set -e",
            Manual.block("whole-disks.md", "/dev/disk/by-id/OLD"),
            "echo mirrored:",
            test,
            "mirrorctl detach vol",
            "truncate -s 128M /dev/disk/by-id/NEW /dev/disk/by-id/OLD",
            "mirrorctl grow vol --size max --wait",
            Manual.block("manual-setup.md", "attach vol --nbd nbds"),
            // The file system is unmounted, because an online resize needs CAP_SYS_RESOURCE, which
            // containers lack. AttachIT covers XFS.
            "e2fsck -fp /run/mirrorctl/attach/vol/device",
            Manual.block("mounting.md", "resize2fs"),
            "mount /run/mirrorctl/attach/vol/device /data",
            "[ $(df -m --output=size /data | tail -n 1) -gt 100 ]",
            "cat /data/file",
            "mirrorctl detach vol",
            // The saved configuration lists only arrays that are not remembered.
            "mirrorctl stop vol --forget",
            "mirrorctl assemble vol /dev/disk/by-id/NEW /dev/disk/by-id/OLD",
            Manual.block("manual-setup.md", "mirrorctl config >"),
            "mirrorctl config --check /etc/mirrorctl/n1.yaml");

    assertThat(printed)
        .containsSubsequence(
            "vol is degraded",
            "OLD holds all data",
            "the file is kept",
            "A node can start with this configuration.")
        .doesNotContain("the state is unknown")
        .doesNotContainPattern("mirrored:\nvol is ");
    assertThat(directory.resolve("etc/mirrorctl/n1.yaml")).content().contains("/NEW", "/OLD");
  }

  @Test
  void theExamplesBecomeServices() throws IOException {
    String printed =
        runInShell(
            Manual.block("manual-setup.md", "examples/node.yaml"),
            Manual.block("monitoring.md", "mail-event"),
            "mirrorctl certificates /etc/mirrorctl n1",
            "mirrorctl node --name n1 --nbd 127.0.0.1:10809 --http :9809 %s > n1.log 2>&1 &"
                .formatted(SERVER_TLS),
            "ready n1.log",
            "cat n1.log");

    assertThat(printed)
        .contains(
            "A node can start with this configuration.",
            Manual.block("reference.md", "ready name="));
    assertThat(directory.resolve("etc/mirrorctl/on-event")).isExecutable();
  }

  @Test
  void aNodeUsesADiskServer() throws IOException {
    String disk = "/dev/disk/by-id/wwn-0x5000c500a1b2c3d4";

    String printed =
        runInShell(
            "truncate -s 16M %s other".formatted(disk),
            "mirrorctl create vol %s other --assume-clean".formatted(disk),
            Manual.block("manual-setup.md", "mirrorctl certificates"),
            "cp pki/*.pem /etc/mirrorctl; cd /etc/mirrorctl",
            Manual.block("manual-setup.md", "mirrorctl serve-disk").strip()
                + " > ../../tls.log 2>&1 &",
            "cd ../..",
            "ready tls.log",
            "cat > n2.yaml << END\n%sEND"
                .formatted(Manual.block("manual-setup.md", "disk-tls-ca:")),
            "mirrorctl node --config n2.yaml --name n2 > n2.log 2>&1 &",
            "ready n2.log",
            "mirrorctl assemble vol nbds://10.0.0.7:10810 other");

    assertThat(printed).contains("2 of 2 members in sync");
  }

  @Test
  void aGuestGetsTheDiskOfATarget() throws IOException {
    HostPrerequisites.requirePrograms("qemu-system-x86_64", "iscsi-inq");
    HostPrerequisites.requireQemuWithIscsi();
    String iqn = "iqn.2026-01.com.example:";
    String guest = Manual.block("iscsi.md", "qemu-system").strip();

    String printed =
        runInShell(
            "truncate -s 16M a b",
            "mirrorctl create vol a b --cluster lab --assume-clean",
            "mirrorctl node --cluster lab --name n1 --embedded-zookeeper zk --iscsi 10.0.0.9 --fence none"
                + " --coherent --assemble vol=a,b > n1.log 2>&1 &",
            "ready n1.log",
            Manual.block("iscsi.md", "shared vol"),
            "secret=$(mirrorctl target secret %sshared iqn.1993-08.org.debian:01:host1)"
                .formatted(iqn),
            "iscsi-inq -i iqn.1993-08.org.debian:01:host1"
                + " iscsi://mirrorctl%%$secret@10.0.0.9/%sshared/0".formatted(iqn),
            "mirrorctl target unmap %sshared 0".formatted(iqn),
            Manual.block("iscsi.md", "disks vol"),
            listDisks(guest),
            Manual.block("troubleshooting.md", "mirrorctl why"));

    assertThat(printed)
        .containsSubsequence(
            "vol is LUN 0",
            "CHAP secret",
            "Vendor:MIRRORCT",
            "vol is LUN 0",
            "ide0-hd0",
            "[2/2] [UU]")
        .containsPattern("n1 .* up");
  }

  /** Extends a QEMU command so that it lists the guest's disks and exits. */
  private static String listDisks(String qemu) {
    return "printf 'info block\\nquit\\n' | "
        + qemu
        + " -S -nodefaults -display none -monitor stdio";
  }

  @Test
  void confirmLocatesAnAddedDiskThatHasADifferentPathOnAnotherNode() throws IOException {
    HostPrerequisites.requireRoot();
    String node = "mirrorctl node --cluster lab --fence none --assemble vol=a,b";
    String withoutIt =
        Mounts.shellInNewNamespace("mount -t tmpfs none only1 && exec \"$@\"").stream()
            .map(ShellQuoter::quote)
            .collect(joining(" "));

    String printed =
        runInShell(
            "mkdir only1; truncate -s 16M a b /dev/sdx; ln /dev/sdx only1/new",
            "mirrorctl create vol a b --cluster lab --assume-clean",
            node + " --name n1 --socket n1.sock --embedded-zookeeper zk > n1.log 2>&1 &",
            "ready n1.log",
            "%s - %s --name n2".formatted(withoutIt, node)
                + " --zookeeper $(sed -n 's/^ready.*zookeeper=//p' n1.log) > n2.log 2>&1 &",
            "ready n2.log",
            "mirrorctl add vol only1/new --socket n1.sock &",
            "until %s; do kill -0 $!; done"
                .formatted(Manual.block("whole-disks.md", "confirm").strip()),
            "wait $!",
            "mirrorctl detail vol");

    assertThat(printed).containsPattern("spare.*/dev/sdx|/dev/sdx.*spare");
  }
}

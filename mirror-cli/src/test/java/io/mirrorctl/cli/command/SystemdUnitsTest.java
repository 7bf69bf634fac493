package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import com.google.common.collect.ArrayListMultimap;
import com.google.common.collect.ListMultimap;
import com.google.common.io.MoreFiles;
import io.mirrorctl.core.Manual;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Map;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the systemd units under {@code packaging}. */
class SystemdUnitsTest {
  private static final Path UNITS = Path.of("..", "packaging", "systemd");
  private static final Path PROGRAM = Path.of("/usr/bin/systemd-analyze");
  private static final Path FSTAB_READER =
      Path.of("/lib/systemd/system-generators/systemd-fstab-generator");

  @TempDir Path directory;

  private static ListMultimap<String, String> settings(String unit) throws IOException {
    ListMultimap<String, String> settings = ArrayListMultimap.create();
    for (String line : Files.readAllLines(UNITS.resolve(unit))) {
      if (!line.isEmpty() && !line.startsWith("#") && !line.startsWith("[")) {
        settings.put(line.substring(0, line.indexOf('=')), line.substring(line.indexOf('=') + 1));
      }
    }
    return settings;
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(
      strings = {
        "mirrorctl@",
        "mirrorctl-disk@",
        "mirrorctl-attach@",
        "mirrorctl-check",
        "mirrorctl-check@",
        "mirrorctl-csi",
        "mirrorctl-monitor",
        "mirrorctl-shutdown",
        "mirrorctl-shutdown-announce",
        "mirrorctl-shutdown-nodes",
        "mirrorctl-shutdown-servers"
      })
  void systemdFindsNothingWrong(String unit) throws IOException, InterruptedException {
    String text =
        Files.readString(UNITS.resolve(unit + ".service"))
            .replace("/usr/bin/mirrorctl", "/bin/true"); // The executable must exist.
    Path file = Files.writeString(directory.resolve(unit.replace("@", "@x") + ".service"), text);

    assertThat(problemsOf(file)).isEmpty();
  }

  /** Returns the problems that systemd reports for a unit. */
  private static String problemsOf(Path unit) throws IOException, InterruptedException {
    HostPrerequisites.require(Files.isExecutable(PROGRAM), PROGRAM.toString());
    Process check =
        new ProcessBuilder(PROGRAM.toString(), "verify", "--man=no", unit.toString())
            .redirectErrorStream(true)
            .start();
    String output = new String(check.getInputStream().readAllBytes(), UTF_8);
    return check.waitFor() == 0 ? output : output + "status " + check.exitValue();
  }

  @ParameterizedTest
  @ValueSource(strings = {"mirrorctl@", "mirrorctl-disk@"})
  void noSettingBlocksAccessToDisks(String unit) throws IOException {
    assertThat(settings(unit + ".service").keySet())
        .contains("ProtectSystem", "Restart", "LimitNOFILE")
        .doesNotContain(
            "PrivateDevices",
            "DevicePolicy",
            "DeviceAllow",
            "ProtectClock", // This setting allows one device, and thereby denies all others.
            "ProtectHome",
            "PrivateTmp",
            "MemoryDenyWriteExecute"); // A JVM cannot run with this setting.
  }

  /** Otherwise a shutdown would stop the node while a file system is still being unmounted. */
  @Test
  void attachmentsStopBeforeTheNodesAndDisksOfTheirHost() throws IOException, InterruptedException {
    String orderingTarget = "mirrorctl.target";
    for (String unit : List.of("mirrorctl@.service", "mirrorctl-disk@.service")) {
      assertThat(settings(unit).get("Before"))
          .as(unit)
          .singleElement()
          .asString()
          .endsWith(orderingTarget);
      assertThat(settings(unit).get("Wants"))
          .as(unit)
          .anyMatch(units -> units.contains(orderingTarget));
    }
    assertThat(settings("mirrorctl-attach@.service").get("After"))
        .anyMatch(units -> units.contains(orderingTarget));
    assertThat(
            problemsOf(
                Files.copy(UNITS.resolve(orderingTarget), directory.resolve(orderingTarget))))
        .isEmpty();
  }

  /** Otherwise a node could not leave its cluster, and the other nodes would have to fence it. */
  @Test
  void nodesStopBeforeTheDiskServersOfTheirHost() throws IOException, InterruptedException {
    String orderingTarget = "mirrorctl-disks.target";
    assertThat(settings("mirrorctl-disk@.service").get("Before").getFirst())
        .contains(orderingTarget);
    assertThat(settings("mirrorctl@.service").get("After").getFirst()).contains(orderingTarget);
    assertThat(settings("mirrorctl@.service").get("Wants").getFirst()).contains(orderingTarget);
    assertThat(
            problemsOf(
                Files.copy(UNITS.resolve(orderingTarget), directory.resolve(orderingTarget))))
        .isEmpty();
  }

  /** Logins begin after remote-fs.target, and an attachment may wait for its nodes for hours. */
  @Test
  void anAttachmentWithoutNodesDoesNotDelayLogins() throws IOException {
    assertThat(settings("mirrorctl-attach@.service").get("Before"))
        .containsExactly("shutdown.target");
  }

  @ParameterizedTest
  @ValueSource(strings = {"mirrorctl-attach@", "mirrorctl-csi"})
  void theMountOfAnAttachmentIsVisibleToTheHost(String unit) throws IOException {
    assertThat(settings(unit + ".service").keySet())
        .contains("ExecStart", "RuntimeDirectory")
        .noneMatch(key -> key.startsWith("Protect") || key.startsWith("Private"))
        .doesNotContain("ReadOnlyPaths", "TemporaryFileSystem", "MountFlags");
  }

  /** An array of this host's node needs no file. */
  @Test
  void anAttachmentTakesOptionsFromAFileThatMayBeMissing() throws IOException {
    ListMultimap<String, String> unit = settings("mirrorctl-attach@.service");
    assertThat(unit.get("EnvironmentFile")).containsExactly("-/etc/mirrorctl/attach-%i.env");

    List<String> line =
        Splitter.on('=').limit(2).splitToList(Manual.block("manual-setup.md", "OPTIONS=").strip());
    String command = unit.get("ExecStart").getFirst().replace("$" + line.get(0), line.get(1));
    String[] words = command.replace("/usr/bin/mirrorctl ", "").replace("%i", "vol").split(" ", -1);

    assertThat(
            Mirrorctl.commandLine()
                .parseArgs(words)
                .subcommand()
                .matchedOption("--nbd")
                .stringValues())
        .hasSize(2);
  }

  /** Programs block at an automount. Without one, they would write to the underlying disk. */
  @Test
  void noFilesAreWrittenBelowAMissingMount() throws IOException, InterruptedException {
    String line = Manual.block("manual-setup.md", "x-systemd.requires");
    assertThat(Files.readString(UNITS.resolve("mirrorctl-attach@.service")))
        .contains(line.replace("vol", "NAME").replace("/data", "DIR"));
    HostPrerequisites.require(Files.isExecutable(FSTAB_READER), FSTAB_READER.toString());
    Path generated = Files.createDirectory(directory.resolve("units"));
    var reader =
        new ProcessBuilder(
            FSTAB_READER.toString(),
            generated.toString(),
            generated.toString(),
            generated.toString());
    reader
        .environment()
        .put("SYSTEMD_FSTAB", Files.writeString(directory.resolve("fstab"), line).toString());
    reader.environment().put("SYSTEMD_PROC_CMDLINE", "");

    assertThat(reader.inheritIO().start().waitFor()).isZero();

    assertThat(generated.resolve("remote-fs.target.requires/data.automount")).isSymbolicLink();
    assertThat(Files.readAllLines(generated.resolve("data.mount")))
        .contains("Requires=mirrorctl-attach@vol.service", "After=mirrorctl-attach@vol.service");
    MoreFiles.deleteRecursively(generated); // JUnit warns about links that leave its directory.
  }

  @Test
  void theManualGivesANodeMoreMemory() throws IOException, InterruptedException {
    String lines = Manual.block("troubleshooting.md", "[Service]");
    String unit = Files.readString(UNITS.resolve("mirrorctl@.service"));
    Path file = directory.resolve("mirrorctl@n1.service");

    Files.writeString(file, unit.replace("/usr/bin/mirrorctl", "/bin/true") + lines);

    assertThat(problemsOf(file)).isEmpty();
    assertThat(lines)
        .contains(settings("mirrorctl@.service").get("Environment").getFirst() + "-Xmx");
  }

  /** This covers code blocks, tables and prose. */
  @Test
  void theManualNamesOnlyUnitsThatWeShip() throws IOException {
    Pattern command = Pattern.compile("(?:systemctl (\\S+)|journalctl -u) ([^`\n]*)");
    int count = 0;
    for (Path page : Manual.pages()) {
      for (MatchResult typed : command.matcher(Files.readString(page)).results().toList()) {
        for (String word : Splitter.onPattern("[ ']").split(typed.group(2))) {
          if (word.startsWith("mirrorctl")) {
            String unit = word.replaceFirst("@[^.]*", "@") + (word.contains(".") ? "" : ".service");
            assertThat(UNITS.resolve(unit)).as("%s: %s", page, typed.group()).exists();
            if ("enable".equals(typed.group(1))) {
              assertThat(settings(unit).get("WantedBy")).as(typed.group()).isNotEmpty();
            }
            count++;
          }
        }
      }
    }
    assertThat(count).isGreaterThan(10);
  }

  @Test
  void theUnitsRunOnlyExistingCommands() throws IOException {
    String node = settings("mirrorctl@.service").get("ExecStart").getFirst();
    String disk = settings("mirrorctl-disk@.service").get("ExecStart").getFirst();

    assertThat(settings("mirrorctl-attach@.service").get("ExecStart"))
        .containsExactly("/usr/bin/mirrorctl attach %i --foreground --wait $OPTIONS");
    assertThat(node).isEqualTo("/usr/bin/mirrorctl node --config /etc/mirrorctl/%i.yaml");
    assertThat(disk).isEqualTo("/usr/bin/mirrorctl serve-disk ${DISK} $OPTIONS");
    assertThat(Cli.run("node", "--config", "/nonexistent/n1.yaml").err())
        .contains("/nonexistent/n1.yaml: no such file");
    assertThat(
            Mirrorctl.commandLine()
                .parseArgs("serve-disk", "/dev/sdb", "--nbd", ":10810")
                .hasSubcommand())
        .isTrue();
  }

  @Test
  void theExampleMailsWhatHappened() throws IOException, InterruptedException {
    assertThat(settings("mirrorctl-monitor.service").get("ExecStart").getFirst())
        .isEqualTo(
            "/usr/bin/mirrorctl monitor --reconnect --min-severity warning --exec /etc/mirrorctl/on-event");
    // One stub shows its input, and the other prints nothing new.
    for (String program : List.of("mail", "mirrorctl")) {
      Path file = directory.resolve(program);
      Files.writeString(
          file, "#!/bin/sh\n[ ${0##*/} = mirrorctl ] || { echo \"$1 $2 $3\"; cat; }\n");
      Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwx------"));
    }
    var script =
        new ProcessBuilder("../packaging/examples/mail-event", "member-failed", "vol", "/b");
    script
        .environment()
        .putAll(
            Map.of(
                "PATH", directory + ":" + System.getenv("PATH"),
                "MAILTO", "ops",
                "MIRRORCTL_SEVERITY", "warning",
                "MIRRORCTL_EVENT", "member-failed",
                "MIRRORCTL_ARRAY", "vol",
                "MIRRORCTL_DISK", "/b",
                "MIRRORCTL_MESSAGE", "failed: \"$(no) more\""));

    Process mail = script.redirectErrorStream(true).start();

    assertThat(new String(mail.getInputStream().readAllBytes(), UTF_8))
        .containsPattern("^-s member-failed vol \\[warning from .*] ops\n")
        .contains("vol  /b failed: \"$(no) more\"");
    assertThat(mail.waitFor()).isZero();

    String report = "WARNING: Node h3 is down.\n  mirrorctl attach" + " --start unit".repeat(30);
    script.environment().put("MIRRORCTL_HEADLINE", "Node h3 is down");
    script.environment().put("MIRRORCTL_REPORT", report);
    assertThat(new String(script.start().getInputStream().readAllBytes(), UTF_8))
        .startsWith("-s Node h3 is down [warning from ")
        .contains("\n" + report + "\n");
  }

  @Test
  void anInvalidConfigurationIsNotRetried() throws IOException {
    List<String> codes = settings("mirrorctl@.service").get("RestartPreventExitStatus");

    assertThat(codes).containsExactly("2 4");
    Path config = Files.writeString(directory.resolve("node.yaml"), "nmae: n1\n");
    assertThat(Cli.run("node", "--config", config).code()).isEqualTo(2);
  }
}

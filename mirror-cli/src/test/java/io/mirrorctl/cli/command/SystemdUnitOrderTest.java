package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.graph.GraphBuilder;
import com.google.common.graph.Graphs;
import com.google.common.graph.MutableGraph;
import com.google.common.io.MoreFiles;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Checks the order that systemd computes for the units. They stop in the reverse order. */
class SystemdUnitOrderTest {
  private static final String NODE = "mirrorctl@n1.service";
  private static final String DISK = "mirrorctl-disk@d1.service";
  private static final String ATTACHMENT = "mirrorctl-attach@vol.service";
  private static final String ZOOKEEPER = "mirrorctl-zookeeper.service";
  private static final String SHUTDOWN = "mirrorctl-shutdown.service";
  private static final String ANNOUNCE = "mirrorctl-shutdown-announce.service";
  private static final String BEFORE_NODES = "mirrorctl-shutdown-nodes.service";
  private static final String BEFORE_SERVERS = "mirrorctl-shutdown-servers.service";
  private static final String DRIVER = "mirrorctl-csi.service";
  private static final String DETACH = "mirrorctl-detach.service";
  private static final Pattern ENTRY =
      Pattern.compile("(?m)^\\s*(?:\\S+ Unit (\\S+):|After: (\\S+))");

  @TempDir Path directory;
  private final MutableGraph<String> after = GraphBuilder.directed().build();

  @AfterEach
  void removeLinks() throws IOException {
    MoreFiles.deleteDirectoryContents(directory); // JUnit warns of links that leave its directory.
  }

  @Test
  void serversStopBeforeTheirStorageAndZooKeeper() throws Exception {
    load("");

    assertThat(startedBefore(ATTACHMENT)).contains(NODE);
    assertThat(startedBefore(NODE)).contains(DISK, "zookeeper.service");
    assertThat(startedBefore(DISK)).contains("disks.mount", "open-iscsi.service");
    assertThat(after.successors(NODE)).contains("remote-fs.target", "remote-fs-pre.target");
    assertThat(startedBefore("shutdown.target")).contains(NODE, DISK, ATTACHMENT);
  }

  /** The dependencies are direct, because an inactive unit does not pass an order on. */
  @Test
  void eachStageOfAShutdownStopsBehindItsWait() throws Exception {
    load("");

    assertThat(after.successors(ANNOUNCE)).contains("multi-user.target", SHUTDOWN);
    assertThat(after.successors(ATTACHMENT)).contains(BEFORE_NODES);
    assertThat(after.successors(BEFORE_NODES)).contains(NODE, BEFORE_SERVERS, SHUTDOWN);
    assertThat(after.successors(NODE)).contains(BEFORE_SERVERS);
    assertThat(after.successors(BEFORE_SERVERS))
        .contains(DISK, ZOOKEEPER, "zookeeper.service", SHUTDOWN);
    assertThat(after.successors(SHUTDOWN)).contains("network-online.target");
    assertThat(after.successors("shutdown.target"))
        .contains(ANNOUNCE, BEFORE_NODES, BEFORE_SERVERS, SHUTDOWN);
    assertThat(Graphs.hasCycle(after)).isFalse();
  }

  @Test
  void theKubeletStopsBeforeTheDriverAndThatBeforeTheVolumesAreDetached() throws Exception {
    load("", DRIVER, "kubelet.service");

    assertThat(after.successors("kubelet.service")).contains(DRIVER);
    assertThat(after.successors(DRIVER))
        .contains(DETACH)
        .doesNotContain(NODE, "mirrorctl.target", BEFORE_NODES, "mirrorctl-attachments.service");
    assertThat(after.successors(DETACH)).contains(BEFORE_NODES);
    assertThat(Graphs.hasCycle(after)).isFalse();
  }

  @Test
  void bootDoesNotWaitForUnitsWithoutAStartTimeout() throws Exception {
    load("");

    assertThat(startedBefore("multi-user.target")).contains(DISK).doesNotContain(NODE, ATTACHMENT);
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(
      strings = {"_netdev", "_netdev,x-systemd.automount", "_netdev,nofail,x-systemd.automount"})
  void anFstabEntryFormsNoCycle(String options) throws Exception {
    load(
        "/run/mirrorctl/attach/vol/device /data ext4 %s,x-systemd.requires=%s"
            .formatted(options, ATTACHMENT));

    assertThat(startedBefore("data.mount")).contains(ATTACHMENT, NODE);
    assertThat(startedBefore(NODE)).doesNotContain("data.mount");
    assertThat(startedBefore("multi-user.target")).contains("data.automount");
  }

  private Set<String> startedBefore(String unit) {
    return Graphs.reachableNodes(after, unit);
  }

  /** Loads the units in systemd's test mode, which starts nothing. */
  private void load(String fstabEntry, String... moreUnits) throws Exception {
    HostPrerequisites.requirePrograms("systemd-analyze", "setpriv");
    Path units = Files.createDirectory(directory.resolve("units"));
    Files.createDirectory(directory.resolve("early"));
    try (DirectoryStream<Path> shipped =
        Files.newDirectoryStream(Path.of("../packaging/systemd"))) {
      for (Path unit : shipped) {
        Files.copy(unit, units.resolve(unit.getFileName()));
      }
    }
    String service = "[Unit]\n%s\n[Service]\nExecStart=/bin/true\n";
    Files.writeString(
        units.resolve("zookeeper.service"), service.formatted("After=remote-fs.target"));
    Files.writeString(
        units.resolve("open-iscsi.service"), service.formatted("Before=remote-fs-pre.target"));
    Files.writeString(units.resolve("kubelet.service"), service.formatted(""));
    Files.writeString(
        units.resolve("multi-user.target"),
        "[Unit]\nWants=%s %s %s %s %s remote-fs.target open-iscsi.service\n"
            .formatted(NODE, DISK, ATTACHMENT, ZOOKEEPER, String.join(" ", moreUnits)));
    // Nothing wants the announcement, so this makes systemd load it without starting it.
    Files.writeString(
        units.resolve("open-iscsi.service"),
        "[Unit]\nPropagatesReloadTo=%s\n".formatted(ANNOUNCE),
        StandardOpenOption.APPEND);
    Files.writeString(
        directory.resolve("fstab"), "server:/disks /disks nfs defaults\n" + fstabEntry);
    for (String generator :
        List.of(
            "/lib/systemd/system-generators/systemd-fstab-generator",
            "../packaging/systemd-generators/mirrorctl-fstab-generator")) {
      run(List.of(generator, units.toString(), directory + "/early", units.toString()));
    }
    List<String> command = new ArrayList<>();
    if (System.getProperty("user.name").equals("root")) { // The test mode needs an ordinary user.
      run(List.of("chmod", "-R", "a+rX", directory.toString()));
      command.addAll(List.of("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"));
    }
    command.addAll(
        List.of("/lib/systemd/systemd", "--test", "--system", "--unit=multi-user.target"));
    String unit = "";
    for (Matcher entry = ENTRY.matcher(run(command)); entry.find(); ) {
      if (entry.group(1) != null) {
        unit = entry.group(1);
      } else {
        after.putEdge(unit, entry.group(2));
      }
    }
  }

  private String run(List<String> command) throws Exception {
    var builder = new ProcessBuilder(command).redirectErrorStream(true);
    builder.environment().put("SYSTEMD_FSTAB", directory + "/fstab");
    builder.environment().put("SYSTEMD_PROC_CMDLINE", "");
    builder
        .environment()
        .put("SYSTEMD_UNIT_PATH", "%1$s/early:%1$s/units:/lib/systemd/system".formatted(directory));
    Process process = builder.start();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    assertThat(process.waitFor()).as("%s: %s", command, output).isZero();
    return output;
  }
}

package io.mirrorctl.cli.command.iscsi;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.cli.command.config.NodeConfigFile;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetRecord.ChapCredential;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import tools.jackson.databind.JsonNode;

class TargetCommandsTest {
  private static final String DISKS = "iqn.2026-01.com.example:disks";
  private static final String HOST = "iqn.1993-08.org.debian:01:host1";

  @TempDir private Path directory;

  private static String assertSucceeded(Cli.Run run) {
    assertThat(run.err()).isEmpty();
    assertThat(run.code()).isZero();
    return run.out();
  }

  private static void assertRefused(Cli.Run run, ExitCode code, String... texts) {
    assertThat(run.err()).contains(texts);
    assertThat(run.code()).isEqualTo(code.code());
  }

  private static JsonNode onlyTarget(NodeRig node) {
    JsonNode targets = node.run("target", "list", "--json").json().path("targets");
    assertThat(targets).hasSize(1);
    return targets.get(0);
  }

  private Path secret(String name, String text) throws IOException {
    Path file = directory.resolve(name);
    Files.writeString(file, text);
    return Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rw-------"));
  }

  @Test
  void noLunIsExportedAndNoLoginIsAllowedByDefault() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      assertThat(assertSucceeded(node.run("target", "list"))).contains("no targets");
      assertSucceeded(node.run("target", "create", DISKS));
      JsonNode target = onlyTarget(node);
      assertThat(target.path("iqn").asString()).isEqualTo(DISKS);
      assertThat(target.path("luns")).isEmpty();
      assertThat(target.path("initiators")).isEmpty();
      assertThat(assertSucceeded(node.run("target", "list")))
          .contains("no LUNs", "no initiator may log in");
    }
  }

  @Test
  void onlyNodesOfAClusterServeATargetTogether() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      assertRefused(
          node.run("target", "create", DISKS, "--mode", "active-active"),
          ExitCode.FAILED,
          "belongs to no cluster");
      assertRefused(node.run("ha", "status"), ExitCode.FAILED, "belongs to no cluster");
      assertRefused(
          node.run("target", "create", DISKS, "--mode", "passive"),
          ExitCode.USAGE,
          "active-standby");
      assertRefused(
          node.run("target", "create", DISKS, "--balanced"),
          ExitCode.USAGE,
          "--mode active-active");
      assertThat(assertSucceeded(node.run("target", "list"))).contains("no targets");
    }
  }

  @Test
  void aTargetOutlivesItsNode() throws Exception {
    List<Path> disks;
    Path secret = secret("secret", "a long enough secret\n");
    try (NodeRig node = NodeRig.start(directory)) {
      disks = node.mirror();
      assertSucceeded(node.run("target", "create", DISKS));
      assertSucceeded(
          node.run("target", "map", DISKS, "m", "--lun", 7, "--block-size", 4096, "--thick"));
      assertSucceeded(
          node.run(
              "target", "allow", DISKS, HOST, "--chap-user", "u", "--chap-secret-file", secret));
    }
    try (NodeRig node = NodeRig.start(directory)) {
      JsonNode lun = onlyTarget(node).path("luns").path(0);
      assertThat(lun.path("lun").asInt()).isEqualTo(7);
      assertThat(lun.path("state").asString()).isEqualTo("waiting");
      assertSucceeded(node.run("assemble", "renamed", disks.get(0), disks.get(1)));

      JsonNode target = onlyTarget(node);
      assertThat(target.path("luns").path(0).path("state").asString()).isEqualTo("ready");
      assertThat(target.path("luns").path(0).path("blockSize").asInt()).isEqualTo(4096);
      assertThat(target.path("luns").path(0).path("thin").asBoolean()).isFalse();
      assertThat(target.path("initiators").path(0).path("name").asString()).isEqualTo(HOST);
      assertThat(target.path("initiators").path(0).path("chap").asString()).isEqualTo("one-way");
      assertThat(assertSucceeded(node.run("target", "list", "--json")))
          .doesNotContain("long enough");
    }
  }

  @Test
  void lunsGetTheLowestFreeNumberAndAnArrayIsMappedOnlyOnce() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      List<Path> more = node.members(BitmapKind.INTERNAL, "c", "d");
      assertSucceeded(node.run("assemble", "n", more.get(0), more.get(1)));
      assertSucceeded(node.run("target", "create", DISKS));
      assertThat(assertSucceeded(node.run("target", "map", DISKS, "m"))).contains("m is LUN 0");
      assertRefused(
          node.run("target", "map", DISKS, "m"), ExitCode.FAILED, "target unmap " + DISKS + " 0");
      assertRefused(node.run("target", "map", DISKS, "n", "--lun", 0), ExitCode.FAILED, "is m");
      assertThat(assertSucceeded(node.run("target", "map", DISKS, "n"))).contains("n is LUN 1");
      assertSucceeded(node.run("target", "unmap", DISKS, 0));
      assertThat(assertSucceeded(node.run("target", "map", DISKS, "m"))).contains("m is LUN 0");
    }
  }

  @Test
  void atomicWritesOverwriteDataAtTheEndOfAnArrayOnlyByForce() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      assertSucceeded(node.run("target", "create", DISKS));
      long size;
      try (BlockDevice writer = nbd(node, false)) {
        size = writer.sizeBytes();
        writer.write(size - 512, ByteBuffer.allocate(512).put((byte) 1).position(0));
      }
      await()
          .until(
              () -> // The client has disconnected.
              node.run("target", "map", DISKS, "m", "--atomic").err().contains("there is data"));
      assertRefused(
          node.run("target", "map", DISKS, "m", "--atomic"), ExitCode.PROTECTED, "--force");
      assertSucceeded(node.run("target", "map", DISKS, "m", "--atomic", "--force"));

      assertThat(onlyTarget(node).path("luns").path(0).path("atomic").asBoolean()).isTrue();
      try (BlockDevice reader = nbd(node, true)) {
        assertThat(reader.sizeBytes()).isLessThan(size);
      }
      assertSucceeded(node.run("target", "unmap", DISKS, 0));
      try (BlockDevice reader = nbd(node, true)) {
        assertThat(reader.sizeBytes()).isEqualTo(size);
      }
    }
  }

  @Test
  void anArrayUnmappedWhileStoppedReleasesItsRedoAreaAtTheNextMap() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      List<Path> disks = node.mirror();
      long size = node.node().device("m").sizeBytes();
      assertSucceeded(node.run("target", "create", DISKS));
      assertSucceeded(node.run("target", "map", DISKS, "m", "--atomic"));
      assertSucceeded(node.run("stop", "m"));
      assertSucceeded(node.run("target", "unmap", DISKS, 0));
      assertSucceeded(node.run("assemble", "m", disks.get(0), disks.get(1)));
      assertThat(node.node().device("m").sizeBytes()).isLessThan(size);

      assertSucceeded(node.run("target", "map", DISKS, "m"));
      assertThat(node.node().device("m").sizeBytes()).isEqualTo(size);
    }
  }

  @Test
  void aLunKeepsItsSizeWhenItIsUnmappedOnItsFormerNode() throws Exception {
    try (NodeRig before = NodeRig.start(Files.createDirectory(directory.resolve("before")));
        NodeRig now = NodeRig.start(Files.createDirectory(directory.resolve("now")))) {
      List<Path> disks = before.mirror();
      assertSucceeded(before.run("target", "create", DISKS));
      assertSucceeded(before.run("target", "map", DISKS, "m", "--atomic"));
      assertSucceeded(before.run("stop", "m"));
      assertSucceeded(now.run("assemble", "m", disks.get(0), disks.get(1)));
      assertSucceeded(now.run("target", "create", DISKS));
      assertSucceeded(now.run("target", "map", DISKS, "m", "--atomic"));
      long size = now.node().device("m").sizeBytes();

      assertSucceeded(before.run("target", "unmap", DISKS, 0));
      assertSucceeded(now.run("stop", "m"));
      assertSucceeded(before.run("assemble", "m", disks.get(0), disks.get(1)));
      assertSucceeded(before.run("stop", "m"));
      assertSucceeded(now.run("assemble", "m", disks.get(0), disks.get(1)));
      assertThat(now.node().device("m").sizeBytes()).isEqualTo(size);
    }
  }

  @Test
  void aLunIsReadOnlyForNbdClients() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      assertSucceeded(node.run("target", "create", DISKS));
      try (BlockDevice writer = nbd(node, false)) {
        assertRefused(
            node.run("target", "map", DISKS, "m"), ExitCode.PROTECTED, "--shared-with-nbd");
        writer.write(0, ByteBuffer.allocate(512));
        assertThat(onlyTarget(node).path("luns")).isEmpty();
        assertSucceeded(node.run("target", "map", DISKS, "m", "--shared-with-nbd"));
        writer.write(0, ByteBuffer.allocate(512));
      }
      assertSucceeded(node.run("target", "unmap", DISKS, 0));
      await().until(() -> node.run("target", "map", DISKS, "m").code() == 0);
      assertThatThrownBy(() -> nbd(node, false))
          .isInstanceOf(DeviceException.class)
          .hasMessageContaining("read-only");
      nbd(node, true).close();

      assertSucceeded(node.run("target", "unmap", DISKS, 0));
      nbd(node, false).close();
    }
  }

  private static BlockDevice nbd(NodeRig node, boolean readOnly) throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(node.uri("m")), NbdClientConfig.DEFAULT.withReadOnly(readOnly), Env.system());
  }

  @Test
  void anInvalidCommandIsRefusedWithACorrection() throws Exception {
    Path open = secret("open", "a long enough secret");
    Files.setPosixFilePermissions(open, PosixFilePermissions.fromString("rw-r--r--"));
    Path good = secret("good", "a long enough secret");
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      assertRefused(node.run("target", "create", "disks"), ExitCode.USAGE, "iqn.2026-01");
      assertRefused(
          node.run("target", "map", DISKS, "m"), ExitCode.FAILED, "target create " + DISKS);
      assertSucceeded(node.run("target", "create", "IQN.2026-01.com.Example:disks"));
      assertRefused(node.run("target", "create", DISKS), ExitCode.FAILED, "target list shows it");
      assertRefused(node.run("target", "map", DISKS, "x"), ExitCode.FAILED, "this node has m");
      assertRefused(
          node.run("target", "map", DISKS, "m", "--block-size", 1024), ExitCode.USAGE, "4096");
      assertRefused(node.run("target", "map", DISKS, "m", "--lun", 256), ExitCode.USAGE, "255");
      assertRefused(
          node.run("target", "map", DISKS, "m", "--thin", "--thick"), ExitCode.USAGE, "--thick");
      assertRefused(node.run("target", "unmap", DISKS, 0), ExitCode.FAILED, "no LUN 0");
      assertRefused(node.run("target", "allow", DISKS, "host1"), ExitCode.USAGE, "iSCSI name");
      assertRefused(
          node.run("target", "allow", DISKS, HOST, "--chap-user", "u"),
          ExitCode.USAGE,
          "--chap-secret-file");
      assertRefused(allow(node, open), ExitCode.FAILED, "chmod 600 " + open);
      assertRefused(allow(node, secret("short", "elevenbytes")), ExitCode.FAILED, "12");
      assertRefused(
          allow(node, directory.resolve("none")), ExitCode.FAILED, "write the secret of CHAP user");
      assertRefused(
          allow(node, good, "--mutual-user", "t", "--mutual-secret-file", good),
          ExitCode.FAILED,
          "the same");
      assertThat(onlyTarget(node).path("initiators")).isEmpty();
      assertRefused(node.run("target", "deny", DISKS, HOST), ExitCode.FAILED, "nobody");
    }
  }

  private static Cli.Run allow(NodeRig node, Path secret, Object... more) {
    Object[] words = {
      "target", "allow", DISKS, HOST, "--chap-user", "u", "--chap-secret-file", secret
    };
    Object[] all = Arrays.copyOf(words, words.length + more.length);
    System.arraycopy(more, 0, all, words.length, more.length);
    return node.run(all);
  }

  @Test
  void anInitiatorAllowedByTheWildcardCannotBeDeniedIndividually() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      assertSucceeded(node.run("target", "create", DISKS));
      assertSucceeded(node.run("target", "allow", DISKS, "any"));
      assertSucceeded(node.run("target", "allow", DISKS, HOST));
      assertRefused(
          node.run("target", "deny", DISKS, HOST),
          ExitCode.FAILED,
          "target deny " + DISKS + " any");
      assertSucceeded(node.run("target", "deny", DISKS, "any"));
      assertSucceeded(node.run("target", "deny", DISKS, HOST));
      assertThat(onlyTarget(node).path("initiators")).isEmpty();
      assertSucceeded(node.run("target", "delete", DISKS));
      assertThat(node.run("target", "list", "--json").json().path("targets")).isEmpty();
    }
  }

  @Test
  void aNodeRefusesAnInvalidPortal() {
    for (String address : List.of("", " ", "unix:/tmp/x", "10.0.0.7:x", "10.0.0.7:99999")) {
      assertRefused(
          Cli.run("node", "--name", "n1", "--iscsi", address), ExitCode.USAGE, "--iscsi requires");
    }
  }

  @Test
  void aNodeWithoutRoomForASessionDoesNotStart() {
    assertRefused(
        Cli.run("node", "--name", "n1", "--iscsi-sessions", "0", "--check"),
        ExitCode.USAGE,
        "--iscsi-sessions takes a number above 0");
  }

  @Test
  void configSavesEverythingThatCommandsHaveSet() throws Exception {
    Path chap = secret("chap", "a long enough secret");
    Path mutual = secret("mutual", "another long secret");
    Path file = directory.resolve("n1.yaml");
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      assertSucceeded(node.run("target", "create", DISKS));
      assertSucceeded(node.run("target", "create", DISKS + "2"));
      assertSucceeded(
          node.run(
              "target",
              "map",
              DISKS,
              "m",
              "--lun=7",
              "--block-size=4096",
              "--thick",
              "--removable",
              "--read-only",
              "--shared-with-nbd"));
      assertSucceeded(
          node.run(
              "target",
              "allow",
              DISKS,
              HOST,
              "--chap-user=007",
              "--chap-secret-file=" + chap,
              "--mutual-user=null",
              "--mutual-secret-file=" + mutual));
      Files.writeString(file, assertSucceeded(node.run("config")));
    }
    var lun =
        TargetChangeRequest.Map.builder(DISKS, "m")
            .lun(7)
            .thin(false)
            .removable(true)
            .readOnly(true)
            .blockSize(4096)
            .sharedWithNbd(true)
            .build();
    var host =
        new TargetChangeRequest.Allow(
            DISKS,
            HOST,
            Optional.of(new ChapCredential("007", chap.toString())),
            Optional.of(new ChapCredential("null", mutual.toString())));
    var command = Mirrorctl.commandLineFor("node").getSubcommands().get("node").getCommandSpec();
    assertThat(NodeConfigFile.read(file, command).targets())
        .containsExactly(
            new WantedTarget(DISKS, List.of(lun), List.of(host)),
            new WantedTarget(DISKS + "2", List.of(), List.of()));
  }

  @Tag("slow")
  @ParameterizedTest
  @CsvSource({"--moved, false", "--moved, true", "--copy, false", "--copy, true"})
  void disksFromElsewhereKeepTheirBlockSizeAndShareAWwidOnlyOnRequest(
      String option, boolean unmapped) throws Exception {
    List<Path> disks;
    JsonNode wwid;
    try (NodeRig node = NodeRig.start(directory)) {
      disks = node.mirror();
      assertSucceeded(node.run("target", "create", DISKS));
      assertSucceeded(node.run("target", "map", DISKS, "m", "--block-size", 4096));
      assertSucceeded(node.run("target", "unmap", DISKS, 0));
      assertSucceeded(node.run("target", "map", DISKS, "m"));
      wwid = onlyTarget(node).at("/luns/0/identity");
      if (unmapped) {
        assertSucceeded(node.run("target", "unmap", DISKS, 0));
      }
    }
    try (NodeRig node = NodeRig.start(Files.createDirectory(directory.resolve("other")))) {
      assertSucceeded(node.run("assemble", "m", disks.get(0), disks.get(1)));
      assertSucceeded(node.run("stop", "m")); // This use must not make the label stale.
      assertSucceeded(node.run("assemble", "m", disks.get(0), disks.get(1)));
      assertSucceeded(node.run("target", "create", DISKS + "2"));
      assertRefused(node.run("target", "map", DISKS + "2", "m"), ExitCode.PROTECTED, option);
      assertSucceeded(node.run("target", "map", DISKS + "2", "m", option));
      assertThat(onlyTarget(node).at("/luns/0/blockSize").asInt()).isEqualTo(4096);
      assertThat(onlyTarget(node).at("/luns/0/identity").equals(wwid))
          .isEqualTo(option.equals("--moved"));
    }
  }

  @Test
  void aCopyKeepsItsWwidWhenItsRecordFileIsRemoved() throws Exception {
    List<Path> disks;
    JsonNode wwid;
    try (NodeRig node = NodeRig.start(directory)) {
      disks = node.mirror();
      assertSucceeded(node.run("target", "create", DISKS));
      assertSucceeded(node.run("target", "map", DISKS, "m", "--copy"));
      wwid = onlyTarget(node).at("/luns/0/identity");
    }
    try (var records = Files.newDirectoryStream(directory.resolve("targets"), "*.lun")) {
      Files.delete(records.iterator().next());
    }
    try (NodeRig node = NodeRig.start(directory)) {
      assertSucceeded(node.run("assemble", "m", disks.get(0), disks.get(1)));
      assertThat(onlyTarget(node).at("/luns/0/identity")).isEqualTo(wwid);
    }
  }
}

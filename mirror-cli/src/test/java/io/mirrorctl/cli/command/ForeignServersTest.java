package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests members on NBD servers that do not guarantee that all nodes see the same data. */
@Timeout(TestTimeout.SECONDS)
class ForeignServersTest {
  private static final Pattern ADVICE = Pattern.compile("name the disk '([^']+)'");

  @TempDir Path directory;
  private final List<Process> servers = new ArrayList<>();
  private EmbeddedZooKeeper zookeeper;
  private CommandRig node;

  @BeforeEach
  void start() throws Exception {
    zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper")));
    node = CommandRig.start(zookeeper, directory, "n1");
  }

  @AfterEach
  void stop() throws Exception {
    node.close();
    zookeeper.close();
    for (Process server : servers) {
      server.destroyForcibly().waitFor();
    }
  }

  /** Starts nbdkit with a filter that determines whether it gives that guarantee. */
  private String nbdkit(String name, boolean multiConn) throws Exception {
    Path socket = directory.resolve(name);
    String mode = "multi-conn-mode=" + (multiConn ? "unsafe" : "disable");
    try {
      servers.add(
          new ProcessBuilder(
                  "nbdkit",
                  "-f",
                  "-U",
                  socket.toString(),
                  "--filter=multi-conn",
                  "memory",
                  "8M",
                  mode)
              .inheritIO()
              .start());
    } catch (IOException e) {
      throw HostPrerequisites.unmet(e.getMessage());
    }
    while (true) {
      try {
        SocketChannel.open(UnixDomainSocketAddress.of(socket)).close();
        return "nbd+unix:///?socket=" + socket;
      } catch (IOException e) {
        assertThat(servers.getLast().isAlive()).isTrue();
        Env.system().sleep(Duration.ofMillis(10));
      }
    }
  }

  /** Returns the disk address that a refusal suggests using instead. */
  private static String suggestedUri(Cli.Run refused) {
    assertThat(refused.code()).as(refused.err()).isEqualTo(4);
    Matcher advice = ADVICE.matcher(refused.err());
    assertThat(advice.find()).as(refused.err()).isTrue();
    return advice.group(1);
  }

  private static Cli.Run create(String disk, Object... more) {
    List<Object> all = new ArrayList<>(List.of("create", "m", disk));
    all.addAll(List.of(more));
    return Cli.run(all.toArray());
  }

  @Test
  void sharedArraysAreNotCreatedOnAForeignServerUnlessOverridden() throws Exception {
    String disk = nbdkit("a", false);
    String suggested = suggestedUri(create(disk, "--cluster", "c"));
    assertThat(create(disk).code()).as("one for a single node").isZero();
    assertThat(create(disk, "--cluster", "c", "--force").code()).isZero();
    assertThat(Cli.run("zero-superblock", disk).code()).isZero();
    assertThat(create(suggested, "--cluster", "c", "--erase").code()).isZero();
    assertThat(create(nbdkit("b", true), "--cluster", "c").code()).isZero();
  }

  @Test
  void sharedArraysAreNotAssembledOnAForeignServer() throws Exception {
    String disk = nbdkit("a", false);
    assertThat(create(disk, "--cluster", "c", "--force").code()).isZero();
    String suggested = suggestedUri(node.run("assemble", "m", disk));
    node.succeed("assemble", "m", suggested);
    node.succeed("stop", "m");
    node.succeed("assemble", "m", disk, "--force");
    node.succeed("stop", "m");
  }

  @Tag("slow")
  @Test
  void aDiskOnAForeignServerIsNotAddedToASharedArray() throws Exception {
    assertThat(create(nbdkit("a", true), "--cluster", "c").code()).isZero();
    node.succeed("assemble", "m", nbdkitUri("a"));
    String disk = nbdkit("b", false);
    String suggested = suggestedUri(node.run("add", "m", disk));
    suggestedUri(node.run("add", "m", disk, "--dry-run"));
    node.succeed("add", "m", suggested);
    String third = nbdkit("c", false);
    suggestedUri(node.run("replace", "m", nbdkitUri("a"), "--with", third));
    node.succeed("add", "m", third, "--force");
  }

  private String nbdkitUri(String name) {
    return "nbd+unix:///?socket=" + directory.resolve(name);
  }

  @Test
  void anArrayOnAForeignServerCannotBecomeShared() throws Exception {
    String disk = nbdkit("a", false);
    assertThat(create(disk, "--assume-clean", "--no-checksums").code()).isZero();
    node.succeed("assemble", "m", disk);
    suggestedUri(node.run("grow", "m", "--bitmap", "clustered", "--dry-run"));
    suggestedUri(node.run("grow", "m", "--bitmap", "clustered"));
    assertThat(node.succeed("detail", "m", "--json").json().get("bitmap").get("kind").asString())
        .isEqualTo("internal");
    node.succeed("grow", "m", "--bitmap", "clustered", "--force");
    assertThat(node.succeed("detail", "m", "--json").json().get("bitmap").get("kind").asString())
        .isEqualTo("clustered");
  }
}

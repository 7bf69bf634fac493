package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import io.mirrorctl.core.Checkout;
import io.mirrorctl.core.Manual;
import io.mirrorctl.core.Manual.Block;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/**
 * Verifies that each code block in the user documentation is either tested or listed in a table
 * with the reason why it is not.
 */
class ManualCoverageTest {
  private static final Pattern CALL =
      Pattern.compile("Manual\\.block\\(\\s*\"([^\"]+)\",\\s*\"([^\"]+)\"\\)");

  /**
   * The untested blocks: the page, words in the block, and the requirement that tests cannot meet.
   */
  private static final String NOT_TYPED =
      """
      README.md   | mvn verify                | it runs these tests; .ci/run types both commands
      README.md   | packaging/build           | a bare Debian: packaging/try does the same there
      README.md   | --failover                | three hosts: the scenario failover of try-cluster does the same
      failover.md | my-app.service            | three hosts: the scenario failover-services does the same
      failover.md | apt install postgresql    | three hosts: the scenario failover types it
      failover.md | cp -a /var/lib/postgresql | three hosts: the scenario failover types it
      failover.md | create user app           | three hosts: the scenario failover types it
      backups.md  | backup@.service           | a real systemd: the scenario backups installs it
      backups.md  | OnCalendar                | a real systemd: the scenario backups installs it
      backups.md  | borg init                 | a real systemd: the scenario backups types it
      backups.md  | report.txt                | three hosts: the scenario backups types it
      backups.md  | borg extract              | a new cluster: the scenario backups types it
      sharing.md  | o2cb add-cluster          | two kernels with OCFS2: packaging/try-sharing types it
      sharing.md  | mkfs.ocfs2                | two kernels with OCFS2: packaging/try-sharing types it
      sharing.md  | h1# qemu-system           | a guest: packaging/try-sharing types it
      sharing.md  | -incoming                 | a guest: packaging/try-sharing types it
      sharing.md  | --host h1                 | two hosts: packaging/try-sharing types it
      install.md  | packaging/build           | a bare Debian: packaging/try does the same there
      install.md  | tar -C /opt               | the built archive, and the host's /usr and /etc
      manual-setup.md | docker build          | the built archive: packaging/try does the same
      manual-setup.md | netty-codec.jar       | Debian's ZooKeeper as a service of a real systemd
      mounting.md | --at-boot                 | a real systemd: try-cluster types the same command
      security.md | for pass in               | three hosts: the scenario add-tls of try-cluster does the same
      security.md | setup --hosts             | three hosts: the scenario add-tls lists such a host
      security.md | --nbd nbds://h2           | four hosts: the scenario add-tls types it
      cluster.md  | sg_persist                | a SCSI disk of the kernel
      cluster.md  | systemctl reboot          | three hosts: RollingReboot does the same with containers
      iscsi.md    | sg_persist                | a SCSI disk of the kernel
      iscsi.md    | vrrp_script               | keepalived on two hosts
      iscsi.md    | find_multipaths           | Linux's initiator: it-tests/src/iscsi/multipath reads it
      iscsi.md    | iscsiadm -m discovery     | Linux's initiator, and a real systemd
      iscsi.md    | node.session.auth         | Linux's initiator
      iscsi.md    | <disk type=               | libvirt
      java.md     | mvn -q install            | it builds the project, into the user's repository
      java.md     | dependency:build-classpath | the installed modules; JavaPageTest runs the program
      """;

  private record BlockSelector(String page, String words) {
    boolean matches(Block block) {
      return block.is(page, words);
    }
  }

  /** Returns whether a test covers all blocks of this kind. */
  private static boolean isTestedKind(Block block) {
    return switch (block.page() + " " + block.kind()) {
      case "operating.md console", "manual-setup.md console" -> true; // ManualExamplesIT
      case "README.md console", "getting-started.md console" -> true; // GettingStartedTest
      case "getting-started.md mermaid" -> true; // A diagram has nothing to run.
      case "java.md java", "java.md xml" -> true; // JavaPageTest, JavaGuideIT
      case "manual-setup.md properties" ->
          block.text().contains("secureClientPort"); // SecurityPageTest
      default -> ManualFilesTest.isNodeConfig(block);
    };
  }

  private static List<BlockSelector> untestedBlocks() {
    return NOT_TYPED
        .lines()
        .map(Splitter.on('|').trimResults()::splitToList)
        .map(row -> new BlockSelector(row.get(0), row.get(1)))
        .toList();
  }

  private static List<BlockSelector> testedBlocks() throws IOException {
    var tested = new ArrayList<BlockSelector>();
    for (Path sources : Checkout.inEachModule("src/test/java")) {
      try (Stream<Path> files = Files.walk(sources)) {
        for (Path file : files.filter(Files::isRegularFile).toList()) {
          CALL.matcher(Files.readString(file))
              .results()
              .forEach(call -> tested.add(new BlockSelector(call.group(1), call.group(2))));
        }
      }
    }
    return tested;
  }

  @Test
  void everyBlockIsTestedOrHasAReason() throws IOException {
    List<BlockSelector> named = new ArrayList<>(testedBlocks());
    named.addAll(untestedBlocks());
    List<Block> blocks = Manual.blocks();

    assertThat(blocks).hasSizeGreaterThan(70);
    assertThat(blocks)
        .filteredOn(block -> !isTestedKind(block))
        .filteredOn(block -> named.stream().noneMatch(words -> words.matches(block)))
        .as("blocks that need a test with Manual.block, or a row in NOT_TYPED")
        .isEmpty();
    assertThat(named).allSatisfy(words -> assertThat(blocks).filteredOn(words::matches).hasSize(1));
  }

  @Test
  void noTestedBlockIsListedAsExempt() throws IOException {
    List<BlockSelector> tested = testedBlocks();

    assertThat(Manual.blocks())
        .filteredOn(block -> untestedBlocks().stream().anyMatch(words -> words.matches(block)))
        .noneMatch(block -> tested.stream().anyMatch(words -> words.matches(block)));
  }
}

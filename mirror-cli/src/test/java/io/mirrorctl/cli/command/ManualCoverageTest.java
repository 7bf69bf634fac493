package io.mirrorctl.cli.command;

import static java.util.Objects.requireNonNullElse;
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
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/**
 * Verifies that each code block in the user documentation is either tested or listed in a table
 * with the reason why it is not. A block of an operator page counts as tested only if a scenario of
 * {@code packaging/try-cluster} reads it, and types it on hosts that {@code setup} has configured.
 */
class ManualCoverageTest {
  private static final Path PACKAGING = Path.of("../packaging");
  private static final Pattern CALL =
      Pattern.compile("Manual\\.block\\(\\s*\"([^\"]+)\",\\s*\"([^\"]+)\"\\)");

  /** The calls of the functions in {@code packaging/manual.sh}, and of {@code type_block}. */
  private static final Pattern SCRIPT_BLOCK =
      Pattern.compile(
          "(?:(?:manual_block|type_manual \\S+|type_console) (\\S+\\.md)|type_block)"
              + " (?:'([^']+)'|([\\w,-]+)$)");

  private static final Pattern SCRIPT_INLINE =
      Pattern.compile("(?:manual_inline|type_inline \\S+) (\\S+\\.md) '([^']+)'");

  /**
   * The untested blocks: the page, words in the block, and the requirement that tests cannot meet.
   */
  private static final String NOT_TYPED =
      """
      README.md       | mvn verify           | it runs these tests; .ci/run types both commands
      README.md       | packaging/build      | a bare Debian: packaging/try does the same there
      README.md       | --failover           | three hosts: the scenario failover does the same
      README.md       | --grant              | two sites: the scenario replicas does the same
      README.md       | kubectl apply        | three kubelets: packaging/try-kubernetes does the same
      sharing.md      | o2cb add-cluster     | two kernels with OCFS2: packaging/try-sharing types it
      sharing.md      | mkfs.ocfs2           | two kernels with OCFS2: packaging/try-sharing types it
      sharing.md      | h1# qemu-system      | a guest: packaging/try-sharing types it
      sharing.md      | -incoming            | a guest: packaging/try-sharing types it
      sharing.md      | --host h1            | a guest: packaging/try-sharing types it
      failover-recipes.md | luksFormat       | device-mapper: packaging/try-guest types it
      failover-recipes.md | /etc/crypttab    | device-mapper: packaging/try-guest types it
      install.md      | packaging/build      | it comes before setup: packaging/try does the same
      install.md      | export PATH          | it installs nothing: ManualIT types it in the checkout
      reference.md    | ready name=          | it is output, which an integration test compares
      reference.md    | cluster: lab         | it configures a node without setup: ManualFilesTest checks it
      manual-setup.md | docker build         | the built archive: packaging/try does the same
      cluster.md      | sg_persist           | a SCSI disk of the kernel
      cluster.md      | ipmitool             | a BMC: ManualFilesTest runs it with a stand-in
      whole-disks.md  | confirm              | shared storage: an integration test types it for two nodes
      iscsi.md        | sg_persist           | a SCSI disk of the kernel
      iscsi.md        | find_multipaths      | Linux's initiator: it-tests/src/iscsi/multipath reads it
      iscsi.md        | iscsiadm -m discovery | Linux's initiator, which does not run in a container
      iscsi.md        | node.session.auth    | Linux's initiator, which does not run in a container
      iscsi.md        | <disk type=          | libvirt
      java.md         | mvn -q install       | it builds the project, into the user's repository
      java.md         | dependency:build-classpath | the installed modules; JavaPageTest runs the program
      """;

  private record BlockSelector(String page, String words) {
    boolean matches(Block block) {
      return block.is(page, words);
    }
  }

  /** Returns whether a test covers all blocks of this kind. */
  private static boolean isTestedKind(Block block) {
    return switch (block.page() + " " + block.kind()) {
      case "manual-setup.md console" -> true; // ManualExamplesIT
      case "README.md console" -> true; // GettingStartedTest
      case "java.md java", "java.md xml" -> true; // JavaPageTest, JavaGuideIT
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

  /** Returns the matches in the scripts that type the manual, without their comments. */
  private static List<MatchResult> inScripts(Pattern call) throws IOException {
    var scripts =
        new ArrayList<>(
            Stream.of("try-cluster", "try-kubernetes", "try-zookeeper", "manual.sh")
                .map(PACKAGING::resolve)
                .toList());
    try (Stream<Path> scenarios = Files.list(PACKAGING.resolve("scenarios"))) {
      scenarios.forEach(scripts::add);
    }
    var calls = new ArrayList<MatchResult>();
    for (Path script : scripts) {
      Files.readAllLines(script).stream()
          .filter(line -> !line.strip().startsWith("#"))
          .forEach(line -> call.matcher(line).results().forEach(calls::add));
    }
    return calls;
  }

  private static List<BlockSelector> typedBlocks() throws IOException {
    return inScripts(SCRIPT_BLOCK).stream()
        .map(call ->
            new BlockSelector(
                requireNonNullElse(call.group(1), "getting-started.md"),
                requireNonNullElse(call.group(2), call.group(3))))
        .toList();
  }

  private static boolean isIn(List<BlockSelector> selectors, Block block) {
    return selectors.stream().anyMatch(selector -> selector.matches(block));
  }

  /** Returns the blocks that a test covers, in the way that their page requires. */
  private static List<Block> coveredBlocks() throws IOException {
    List<BlockSelector> typed = typedBlocks();
    List<BlockSelector> tested = testedBlocks();
    List<String> operatorPages = Manual.pagesThatAssumeSetup();
    assertThat(operatorPages).contains("troubleshooting.md", "whole-disks.md", "iscsi.md");
    return Manual.blocks().stream()
        .filter(block ->
            switch (block.kind()) {
              case "mermaid" -> true; // A diagram has nothing to run.
              case "text" -> isIn(tested, block) || isIn(typed, block); // It shows output.
              default ->
                  isIn(typed, block)
                      || (!operatorPages.contains(block.page())
                          && (isTestedKind(block) || isIn(tested, block)));
            })
        .toList();
  }

  @Test
  void everyBlockIsTestedOrHasAReason() throws IOException {
    List<Block> covered = coveredBlocks();

    assertThat(Manual.blocks())
        .hasSizeGreaterThan(70)
        .filteredOn(block -> !covered.contains(block) && !isIn(untestedBlocks(), block))
        .as(
            "blocks that need a row in NOT_TYPED or a test: for an operator page, a scenario that"
                + " uses packaging/manual.sh, and otherwise Manual.block")
        .isEmpty();
  }

  @Test
  void noTestedBlockIsListedAsExempt() throws IOException {
    assertThat(coveredBlocks()).filteredOn(block -> isIn(untestedBlocks(), block)).isEmpty();
  }

  @Test
  void everySelectorMatchesExactlyOneBlock() throws IOException {
    List<Block> blocks = Manual.blocks();

    assertThat(Stream.of(testedBlocks(), typedBlocks(), untestedBlocks()).flatMap(List::stream))
        .filteredOn(selector -> blocks.stream().filter(selector::matches).count() != 1)
        .isEmpty();
  }

  @Test
  void thePagesHaveTheCommandsThatScenariosTakeFromTheirText() throws IOException {
    List<MatchResult> calls = inScripts(SCRIPT_INLINE);
    var missing = new ArrayList<String>();
    for (MatchResult call : calls) {
      String page = Files.readString(Path.of("../docs", call.group(1)));
      if (!page.replaceAll("[\n ]+", " ").contains("`" + call.group(2) + "`")) {
        missing.add(call.group());
      }
    }

    assertThat(calls).hasSizeGreaterThan(40);
    assertThat(missing).isEmpty();
  }
}

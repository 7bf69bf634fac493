package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Manual;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

/** Ensures that {@code packaging/try-cluster} runs every command that new users are shown. */
class GettingStartedTest {
  private static List<String> consoleBlocks(String page) {
    return Manual.blocks().stream()
        .filter(block -> block.is(page, "") && block.kind().equals("console"))
        .map(Manual.Block::text)
        .toList();
  }

  @Test
  void theReadmeRepeatsBlocksOfThePage() {
    assertThat(consoleBlocks("README.md"))
        .isNotEmpty()
        .isSubsetOf(consoleBlocks("getting-started.md"));
  }

  @Test
  void theScriptSelectsEachBlockUnambiguously() throws IOException {
    List<String> selectors =
        Pattern.compile("(?m)^ +type_block ('[^']+'|\\S+)")
            .matcher(Files.readString(Path.of("../packaging/try-cluster")))
            .results()
            .map(call -> call.group(1).replace("'", ""))
            .distinct()
            .toList();
    List<String> blocks = consoleBlocks("getting-started.md");
    assertThat(
            selectors.stream()
                .flatMap(words -> blocks.stream().filter(block -> block.contains(words))))
        .hasSameSizeAs(selectors)
        .containsExactlyInAnyOrderElementsOf(blocks);
  }
}

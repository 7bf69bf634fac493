package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/**
 * Tests that the reports still contain everything that programs could read in the first release.
 * {@code released/keys.txt} lists the keys that its commands printed with {@code --json}, each with
 * the type of its value, and {@code released/metrics.txt} lists its metrics with their labels.
 */
@Tag("slow")
class ReleasedReportsTest {
  private static final Path RELEASED = Path.of("src/test/resources/released");

  @TempDir Path directory;

  /** The types of the printed values, by command and key. */
  private final Map<String, Set<String>> printed = new TreeMap<>();

  private void recordOutput(String command, Cli.Run run) {
    assertThat(run.out()).as("%s: %s", command, run.err()).isNotEmpty();
    walk(command + " ", run.json());
  }

  private void walk(String key, JsonNode value) {
    switch (value.getNodeType()) {
      case OBJECT ->
          value
              .properties()
              .forEach(entry ->
                  walk(key + (key.endsWith(" ") ? "" : ".") + entry.getKey(), entry.getValue()));
      case ARRAY -> value.forEach(element -> walk(key + "[]", element));
      default ->
          printed
              .computeIfAbsent(key, _ -> new TreeSet<>())
              .add(value.getNodeType().name().toLowerCase(Locale.ROOT));
    }
  }

  private static boolean isStillPrinted(String kind, Set<String> now) {
    return now != null && (kind.equals("null") || now.contains(kind) || now.equals(Set.of("null")));
  }

  @Test
  void releasedKeysAndMetricsExistWithTheSameTypes() throws Exception {
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    Path a = disks.get(0);
    Path b = disks.get(1);
    Path spare = Files.write(directory.resolve("c"), new byte[(int) NodeRig.DISK_BYTES]);
    String metrics;
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        var node = CommandRig.start(zookeeper, directory, "n1")) {
      recordOutput("detail", node.run("assemble", "m", a, b, "--json"));
      recordOutput("status", node.run("status", "--json"));
      recordOutput("members", node.run("members", "--json"));
      recordOutput("locks", node.run("locks", "--json"));
      recordOutput("dry-run", node.run("add", "m", spare, "--dry-run", "--json"));
      recordOutput("regroup", node.run("regroup", "--json"));
      metrics = Http.get(node.node().httpAddress().orElseThrow(), "/metrics").body();
      recordOutput("stop", node.run("stop", "m", "--json"));
      NodeRig.overwrite(b, 4 << 20, "another text");
      recordOutput("compare", Cli.run("compare", a, b, "--json"));
      node.succeed("assemble", "m", a, b);
      recordOutput("check", node.run("check", "m", "--json"));
      recordOutput("repair", node.run("repair", "m", "--json"));
      recordOutput("detail", node.run("fail", "m", b, "--json"));
    }
    recordOutput("examine", Cli.run("examine", a, "--json"));
    recordOutput("examine-bitmap", Cli.run("examine-bitmap", a, "--json"));
    recordOutput("zero-superblock", Cli.run("zero-superblock", a, "--dry-run", "--json"));
    recordOutput("create", Cli.run("create", "new", spare, b, "--force", "--json"));
    recordOutput("examine-bitmap", Cli.run("examine-bitmap", b, "--json")); // All bits are set.

    List<String> missing = new ArrayList<>();
    for (String line : Files.readAllLines(RELEASED.resolve("keys.txt"))) {
      int kind = line.lastIndexOf(' ');
      if (!isStillPrinted(line.substring(kind + 1), printed.get(line.substring(0, kind)))) {
        missing.add(line);
      }
    }
    for (String line : Files.readAllLines(RELEASED.resolve("metrics.txt"))) {
      List<String> words = List.of(line.split(" "));
      if (metrics
          .lines()
          .filter(sample -> sample.matches(words.getFirst() + "[{ ].*"))
          .noneMatch(
              sample -> words.stream().skip(1).allMatch(label -> sample.contains(label + "=\"")))) {
        missing.add(line);
      }
    }
    assertThat(missing).isEmpty();
  }
}

package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Resources;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.util.Arrays;
import java.util.Iterator;
import java.util.Optional;

/** The texts of {@code mirrorctl help TOPIC}. */
public final class HelpTopics implements Iterable<String> {
  /** The names of all topics. */
  public static final ImmutableList<String> NAMES =
      ImmutableList.of(
          "bitmap",
          "claims",
          "coherent",
          "config",
          "disks",
          "events",
          "exit-codes",
          "fencing",
          "full-pool",
          "lease",
          "mounting",
          "path-loss",
          "quorum",
          "replacing",
          "resync",
          "service",
          "slots",
          "trim");

  /**
   * Returns the text of a topic, or empty if there is no such topic. The first line of the text is
   * a summary.
   */
  public static Optional<String> text(String topic) throws IOException {
    return NAMES.contains(topic)
        ? Optional.of(
            Resources.toString(
                    Resources.getResource(HelpTopics.class, "help/" + topic + ".txt"), UTF_8)
                .replace("{exit codes}", exitCodes()))
        : Optional.empty();
  }

  private static String exitCodes() {
    return Arrays.stream(ExitCode.values()).map(HelpTopics::lines).collect(joining());
  }

  /** Formats an exit status as lines that fit on a terminal, with the number on the first line. */
  private static String lines(ExitCode code) {
    String text = "%s. %s".formatted(code.meaning(), code.advice()).strip();
    return "  %d  %s"
        .formatted(code.code(), text.replaceAll("(.{1,73})(?: |$)", "     $1\n").strip() + "\n");
  }

  /** Returns the candidates for shell completion. */
  @Override
  public Iterator<String> iterator() {
    return NAMES.iterator();
  }
}

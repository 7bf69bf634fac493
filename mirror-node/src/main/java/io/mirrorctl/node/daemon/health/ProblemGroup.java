package io.mirrorctl.node.daemon.health;

import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.toList;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Optional;

/**
 * A problem together with the problems that it has caused. People read a group as one problem,
 * whereas programs get each of its problems under its own code.
 *
 * @param effects the problems that are {@linkplain Problem#causedBy caused by} the dead node that
 *     {@code problem} reports; empty for any other problem
 */
public record ProblemGroup(Problem problem, List<Problem> effects) {
  /** The codes that report a dead node, which is their subject. */
  static final ImmutableSet<ProblemCode> NODE_LOSS =
      ImmutableSet.of(
          ProblemCode.TAKEOVER_PENDING, ProblemCode.TAKEOVER_BLOCKED, ProblemCode.NODE_DOWN);

  /** The largest number of effects with the same code that are described. */
  private static final int MAX_SIMILAR = 3;

  /** Puts each problem in exactly one group, and keeps the order of those that are not effects. */
  public static List<ProblemGroup> of(List<Problem> problems) {
    List<Problem> losses =
        problems.stream()
            .filter(problem -> ProblemCode.of(problem).filter(NODE_LOSS::contains).isPresent())
            .toList();
    return problems.stream()
        .filter(problem -> causeOf(problem, losses).isEmpty())
        .map(problem ->
            new ProblemGroup(
                problem,
                problems.stream()
                    .filter(other -> causeOf(other, losses).equals(Optional.of(problem)))
                    .toList()))
        .toList();
  }

  private static Optional<Problem> causeOf(Problem effect, List<Problem> losses) {
    return effect
        .causedBy()
        .flatMap(node -> losses.stream().filter(loss -> loss.subject().equals(node)).findFirst());
  }

  /** Returns the lines that list the effects, each with its remedy. No command is wrapped. */
  public List<String> effectLines() {
    List<String> lines = new ArrayList<>(effects.isEmpty() ? List.of() : List.of("Effects:"));
    for (List<Problem> similar :
        effects.stream()
            .collect(groupingBy(Problem::code, LinkedHashMap::new, toList()))
            .values()) {
      similar.stream().limit(MAX_SIMILAR).forEach(effect -> describe(effect, lines));
      if (similar.size() > MAX_SIMILAR) {
        lines.add(
            "- For %d more of this kind, run mirrorctl status --json."
                .formatted(similar.size() - MAX_SIMILAR));
      }
    }
    return lines;
  }

  private static void describe(Problem effect, List<String> lines) {
    lines.add("- %s [%s]".formatted(effect.headline(), effect.code()));
    if (effect.severity() != Severity.INFO) {
      effect.details().forEach(detail -> lines.add("  " + detail));
      lines.add("  " + effect.advice());
      effect.commandLine().ifPresent(command -> lines.add("    " + command));
    }
  }
}

package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Api;
import java.util.function.IntFunction;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * One period of a node's membership in the cluster, from joining until leaving or dying.
 *
 * @param node the configured, permanent node number
 * @param number a number that increases with every join of any node and is never reused
 */
@Api
public record Incarnation(int node, long number) implements Comparable<Incarnation> {
  private static final Pattern IN_TEXT = Pattern.compile("node (\\d+) \\(incarnation \\d+\\)");

  /** Replaces each incarnation ID in the text with the node's name. */
  public static String named(String text, IntFunction<String> names) {
    return IN_TEXT
        .matcher(text)
        .replaceAll(found ->
            Matcher.quoteReplacement("node " + names.apply(Integer.parseInt(found.group(1)))));
  }

  /** Compares by node number, then by incarnation number. */
  @Override
  public int compareTo(Incarnation other) {
    int byNode = Integer.compare(node, other.node);
    return byNode == 0 ? Long.compare(number, other.number) : byNode;
  }

  @Override
  public String toString() {
    return "node %d (incarnation %d)".formatted(node, number);
  }
}

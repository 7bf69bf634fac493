package io.mirrorctl.it;

import java.util.List;

/**
 * A script of operator actions on one mirror that the nodes {@code n1} and {@code n2} share, while
 * both write to it. Every scenario must end with all roles in sync, all acknowledged writes
 * present, and identical members. {@link ScenarioRun} checks that and interprets these commands:
 *
 * <ul>
 *   <li>{@code create MEMBERS [OPTIONS]}: runs {@code mirrorctl create}; each disk is created when
 *       it is first named
 *   <li>{@code n1 COMMAND ...}, {@code both COMMAND ...}: runs {@code mirrorctl COMMAND} on that
 *       node or on both; the array's name is omitted
 *   <li>{@code expect resync}, {@code expect recovery}: one of the nodes is copying; {@code expect
 *       idle}: no node is copying, and all roles are in sync; {@code expect spares N}: both nodes
 *       report N spares
 *   <li>{@code lose n1}: the node is stopped, killed, paused or disconnected at this point, once in
 *       each scenario; the remaining commands run on the other node
 * </ul>
 *
 * @param name the name of the equivalent script in md's cluster tests
 * @param description how this scenario differs from others for the same script
 */
record Scenario(String name, String description, List<String> lines) {
  Scenario {
    lines = List.copyOf(lines);
    if (lines.stream().filter(line -> line.startsWith("lose ")).count() != 1) {
      throw new IllegalArgumentException(
          "%s, %s: who is lost, and when?".formatted(name, description));
    }
  }

  static Scenario of(String name, String description, String text) {
    return new Scenario(name, description, text.lines().map(String::strip).toList());
  }

  /** Returns the name of the node that is lost. */
  String lost() {
    return lines.stream()
        .filter(line -> line.startsWith("lose "))
        .map(line -> line.substring("lose ".length()))
        .findFirst()
        .orElseThrow();
  }

  @Override
  public String toString() {
    return name + ", " + description;
  }
}

package io.mirrorctl.node.daemon.why;

import java.util.List;

/** A command, approximately as the operator typed it. */
record CommandText(String name, List<String> arguments) {
  CommandText {
    arguments = List.copyOf(arguments);
  }

  static CommandText of(String name, String... arguments) {
    return new CommandText(name, List.of(arguments));
  }

  @Override
  public String toString() {
    return arguments.isEmpty() ? name : name + " " + String.join(" ", arguments);
  }
}

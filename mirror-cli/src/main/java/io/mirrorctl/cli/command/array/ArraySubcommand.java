package io.mirrorctl.cli.command.array;

import picocli.CommandLine.Parameters;

/** The base class of commands whose first argument is always the name of an array. */
abstract class ArraySubcommand extends ArrayRequestSubcommand {
  @Parameters(index = "0", paramLabel = "NAME", description = "The name of the array.")
  private String name;

  @Override
  final String array() {
    return array(name);
  }
}

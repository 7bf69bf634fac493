package io.mirrorctl.node.host;

import java.io.IOException;
import java.util.List;

/** The programs of a host, which tests can simulate. */
@FunctionalInterface
public interface HostPrograms {
  /** The real programs, which {@link ExternalProgramRunner} runs. */
  HostPrograms LOCAL =
      new HostPrograms() {
        @Override
        public String run(List<String> command) throws IOException {
          return ExternalProgramRunner.run(command.toArray(String[]::new));
        }

        @Override
        public String query(List<String> command) throws IOException {
          return ExternalProgramRunner.query(command.toArray(String[]::new)).checkedOutput(command);
        }
      };

  /**
   * Runs an action, however long it takes, and returns its output.
   *
   * @throws IOException with the program's output, if it fails
   */
  String run(List<String> command) throws IOException;

  /** Runs a query. Unlike an action, it may time out. */
  default String query(List<String> command) throws IOException {
    return run(command);
  }

  /** Runs a query, and returns whether the program exists and its exit status is 0. */
  default boolean succeeds(List<String> command)
      throws ExternalProgramRunner.QueryTimeoutException {
    try {
      var _ = query(command);
      return true;
    } catch (ExternalProgramRunner.QueryTimeoutException e) {
      throw e;
    } catch (IOException e) {
      return false;
    }
  }
}

package io.mirrorctl.planted;

import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import com.google.common.base.Splitter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The table that records what detects each planted bug. A row has tab-separated columns: the name
 * of the bug, followed either by a profile and a seed or by the name of a test.
 *
 * <p>Tests read the committed table and append their results to a report of the same format. {@code
 * .ci/planted} compares the two, or replaces the table with the reports.
 */
final class PlantedBugDetectionTable {
  private static final Path TABLE = Path.of("../mirror-core/src/test/resources/planted-bugs.tsv");
  private static final Path REPORT = Path.of("target/planted-bugs.tsv");

  private PlantedBugDetectionTable() {}

  /** One run of a simulation. */
  record Run(String profile, long seed) {}

  /** Returns the run that detected the bug when the table was last refreshed. */
  static Optional<Run> recordedRun(PlantedBug bug) throws IOException {
    return Files.readAllLines(TABLE).stream()
        .map(Splitter.on('\t')::splitToList)
        .filter(row -> row.size() == 3 && row.getFirst().equals(bug.name()))
        .map(row -> new Run(row.get(1), Long.parseLong(row.get(2))))
        .findFirst();
  }

  static void report(PlantedBug bug, Run run) throws IOException {
    report(bug, run.profile() + "\t" + run.seed());
  }

  /** Appends the row with a single write, because several test processes share the report. */
  static void report(PlantedBug bug, String detector) throws IOException {
    Files.writeString(REPORT, bug.name() + "\t" + detector + "\n", CREATE, APPEND);
  }
}

package io.mirrorctl.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

class PathReportFuzzTest {
  @TestFactory
  Stream<DynamicTest> anyTextIsParsedOrRejected() {
    return FuzzTests.of(PathReportFuzzTest.class);
  }

  static void pathReports(byte[] input) {
    List<PathReport> reports;
    try {
      reports = PathReport.decode(new String(input, UTF_8));
    } catch (IllegalArgumentException e) {
      assertThat(e.getMessage()).isNotBlank();
      return;
    }
    assertThat(PathReport.decode(PathReport.encode(reports))).isEqualTo(reports);
  }
}

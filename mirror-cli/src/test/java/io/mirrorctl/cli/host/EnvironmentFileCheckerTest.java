package io.mirrorctl.cli.host;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import io.mirrorctl.cli.host.EnvironmentFileChecker.Fault;
import io.mirrorctl.cli.host.EnvironmentFileChecker.Finding;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

class EnvironmentFileCheckerTest {
  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "# a\n; b\n\n  DISK = /dev/sdb\nOPTIONS=",
        "DISK=/dev/sdb\r\nOPTIONS=--nbd :1\r\n",
        "OPTIONS=--nbd :1 \\\n  --allow ::1\n",
        "OPTIONS=\"--nbd :1\n  --name \\\"a\\\"\"\n",
        "OPTIONS='--nbd :1\n  --allow ::1'\n",
        "DISK=/srv/bob's.img\n",
        "OPTIONS=\nOPTIONS=\"\"\nOPTIONS=--allow ::1\n",
        "DISK=/dev/sdb\nDISK=/dev/sdb\n",
        "# OPTIONS=--nbd :1 \\\n#  --allow ::1\nDISK=a\n"
      })
  void acceptsWhatSystemdReadsCompletely(String text) {
    assertThat(EnvironmentFileChecker.firstFinding(text)).isEmpty();
  }

  static Stream<Arguments> lostSettings() {
    return Stream.of(
        arguments("OPTIONS=--nbd :1\n  --allow ::1\n", Fault.NO_ASSIGNMENT, 2),
        arguments("OPTIONS=--nbd :1\n  --allow=::1\n", Fault.NO_ASSIGNMENT, 2),
        arguments("OPTIONS=--nbd :1 \\ \n  --allow ::1\n", Fault.NO_ASSIGNMENT, 2),
        arguments("OPTIONS=--nbd :1 \\\r\n  --allow ::1\r\n", Fault.NO_ASSIGNMENT, 2),
        arguments("DISK=a\n\nexport OPTIONS=--allow ::1\n", Fault.NO_ASSIGNMENT, 3),
        arguments("OPTIONS=--nbd :1\nOPTIONS+=--allow ::1\n", Fault.NO_ASSIGNMENT, 2),
        arguments("DISK=\"a\nOPTIONS=--allow ::1\n", Fault.NO_ASSIGNMENT, 1),
        arguments("OPTIONS=--allow ::1\nOPTIONS=--nbd :1\n", Fault.REPEATED, 2),
        arguments("# old \\\nOPTIONS=--allow ::1\n", Fault.CONTINUED_COMMENT, 1),
        arguments("\uFEFFOPTIONS=--allow ::1\n", Fault.ENCODING, 1),
        arguments("DISK=a\nOPTIONS=--name \uFFFD\n", Fault.ENCODING, 2));
  }

  @ParameterizedTest
  @MethodSource("lostSettings")
  void findsTheLineThatLosesASetting(String text, Fault fault, int line) {
    assertThat(EnvironmentFileChecker.firstFinding(text)).hasValue(new Finding(fault, line));
  }

  @Test
  void acceptsGeneratedAndMissingFiles(@TempDir Path directory) {
    String awkward = "a \"b\" 'c' \\ $d #e";
    assertThat(
            EnvironmentFileChecker.firstFinding(
                SystemdUnitEscaper.variable("DISK", awkward)
                    + SystemdUnitEscaper.arguments("OPTIONS", List.of("--name", awkward))))
        .isEmpty();
    assertThat(EnvironmentFileChecker.check(Path.of("../packaging/examples/disk.env"))).isEmpty();
    assertThat(EnvironmentFileChecker.check(directory.resolve("missing"))).isEmpty();
  }
}

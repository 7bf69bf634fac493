package io.mirrorctl.cli;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class WritebackCommandsTest {
  @ParameterizedTest
  @CsvSource({
    "node --name n1, true",
    "serve-disk /dev/sdb, true",
    "attach vol --foreground, true",
    "attach --list, false",
    "help node, false"
  })
  void everyServerBecomesAnIoFlusher(String command, boolean expected) {
    assertThat(Main.servesWriteback(Splitter.on(' ').splitToList(command))).isEqualTo(expected);
  }
}

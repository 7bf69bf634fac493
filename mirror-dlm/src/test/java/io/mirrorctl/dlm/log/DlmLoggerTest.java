package io.mirrorctl.dlm.log;

import static org.assertj.core.api.Assertions.assertThat;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import java.lang.System.Logger.Level;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;

class DlmLoggerTest {
  @Test
  void messagesReachSlf4jWithTheirLevelAndCause() {
    var target = (Logger) LoggerFactory.getLogger(DlmLoggerTest.class);
    var events = new ListAppender<ILoggingEvent>();
    events.start();
    target.addAppender(events);
    target.setAdditive(false);
    target.setLevel(ch.qos.logback.classic.Level.INFO);
    System.Logger log = Slf4jLoggerBridge.of(DlmLoggerTest.class);

    log.log(Level.DEBUG, "below the level");
    log.log(Level.INFO, "the node's {} text");
    log.log(Level.WARNING, "{0}''s port is {1,number,#}", "n1", 10809);
    log.log(Level.ERROR, "it failed", new IllegalStateException("broken"));

    assertThat(events.list)
        .extracting(event -> event.getLevel() + " " + event.getFormattedMessage())
        .containsExactly("INFO the node's {} text", "WARN n1's port is 10809", "ERROR it failed");
    assertThat(events.list.getLast().getThrowableProxy().getMessage()).isEqualTo("broken");
  }
}

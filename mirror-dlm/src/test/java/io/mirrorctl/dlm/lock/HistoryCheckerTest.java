package io.mirrorctl.dlm.lock;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.History.Detail;
import io.mirrorctl.dlm.lock.History.Event;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class HistoryCheckerTest {
  private static final String SURVIVOR = "node 2 1";

  private final List<Event> events = new ArrayList<>();

  private void add(String node, Detail detail) {
    events.add(new Event(events.size(), node, detail));
  }

  private void grantWithValidValue(String node, long generation) {
    add(node, new Detail.Requested("r", Set.of(LockMode.EX), 0));
    add(node, new Detail.Granted("r", LockMode.EX, 0, true, generation, events.size(), false));
    add(node, new Detail.Settled("r"));
  }

  private void reportDeathOfNodeOne(long generation) {
    for (String text : List.of("prep", "slot 0 of node 1", "done")) {
      add(SURVIVOR, new Detail.Callback(text, generation));
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"node 1", "node 1 7"})
  void aValueThatStaysValidAfterTheDeathOfItsWriterIsAViolation(String writer) {
    grantWithValidValue(writer, 1);
    add(writer, new Detail.Terminated());
    reportDeathOfNodeOne(2);
    grantWithValidValue(SURVIVOR, 2);

    assertThat(HistoryChecker.check(events))
        .singleElement()
        .asString()
        .contains("I7", writer + " died in generation 2");
  }

  @Test
  void aDeathIsFoundAfterAGenerationWithoutCallbacks() {
    grantWithValidValue("node 1", 1);
    add("node 1", new Detail.Terminated());
    reportDeathOfNodeOne(3);
    grantWithValidValue(SURVIVOR, 3);

    assertThat(HistoryChecker.check(events)).singleElement().asString().contains("I7");
  }

  @Test
  void theDeathOfALaterIncarnationDoesNotCount() {
    grantWithValidValue("node 1 7", 1);
    add("node 1 7", new Detail.Terminated());
    add(SURVIVOR, new Detail.Callback("left 1 in slot 0 false", 2));
    add(SURVIVOR, new Detail.Callback("joined 1 in slot 0", 3));
    reportDeathOfNodeOne(4);
    grantWithValidValue(SURVIVOR, 4);

    assertThat(HistoryChecker.check(events)).isEmpty();
  }
}

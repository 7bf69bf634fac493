package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.node.targets.IscsiTargetComponents.Component;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class IscsiTargetComponentsTest {
  private final List<String> steps = new ArrayList<>();

  /** The step that fails, such as "begin b". */
  private String failingStep = "";

  private final IscsiTargetComponents components =
      new IscsiTargetComponents(component("a"), component("b"), component("c"));

  private Component component(String name) {
    return new Component(
        name, () -> runStep("begin " + name), () -> runStep("end " + name), () -> "ok");
  }

  private void runStep(String what) throws IOException {
    steps.add(what);
    if (what.equals(failingStep)) {
      throw new IOException(what);
    }
  }

  private List<String> states() {
    return components.status().stream().map(IscsiHeadsStatus.Component::state).toList();
  }

  @Test
  void eachComponentStartsAfterItsDependenciesAndStopsBeforeThem() throws IOException {
    components.startThrough("b");
    assertThat(states()).containsExactly("ok", "ok", "waiting");
    components.startThrough("c");
    components.stopThrough("c");
    components.stopThrough("a");
    assertThat(steps).containsExactly("begin a", "begin b", "begin c", "end c", "end b", "end a");
    assertThat(states()).containsOnly("waiting");
  }

  @Test
  void aComponentThatFailsToStartBlocksItsDependentsAndIsStillStopped() throws IOException {
    failingStep = "begin b";
    assertThatThrownBy(() -> components.startThrough("c")).hasMessage("begin b");
    components.stopThrough("a");
    assertThat(steps).containsExactly("begin a", "begin b", "end b", "end a");
  }

  @Test
  void aComponentThatFailsToStopDoesNotKeepOthersFromStopping() throws IOException {
    components.startThrough("c");
    failingStep = "end b";
    assertThatThrownBy(() -> components.stopThrough("a")).hasMessage("end b");
    assertThat(steps).endsWith("end c", "end b", "end a");
  }
}

package io.mirrorctl.cluster.reconcile;

import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/** A host whose steps a test can fail or block. It records every step with its virtual time. */
final class ScriptedArrayHost implements ArrayHost<ScriptedArrayHost.Instance> {
  enum Step {
    FIND,
    VOTE,
    PROVE,
    ASSEMBLE,
    OFFER,
    CHECK_UNUSED,
    WITHDRAW,
    CLOSE,
    CANCEL
  }

  /** A started array. An array is shared unless its name begins with "local". */
  static final class Instance implements StartedArray {
    final DesiredArray desired;

    Instance(DesiredArray desired) {
      this.desired = desired;
    }

    @Override
    public UUID uuid() {
      return desired.uuid().orElse(new UUID(0, 1));
    }

    @Override
    public boolean isShared() {
      return !desired.name().startsWith("local");
    }

    @Override
    public DesiredArray restartRequest() {
      return new DesiredArray(
          desired.name(),
          Source.RESTART,
          Optional.of(uuid()),
          desired.disks(),
          new DesiredArray.Settings(desired.settings().readOnly(), desired.settings().coherent()));
    }
  }

  private record Key(Step step, String name) {}

  private record Call(Key key, long second, Object argument) {}

  private final Env env;
  private final long startMillis;
  private final List<Call> calls = new ArrayList<>();
  private final Map<Key, IOException> failures = new HashMap<>();
  private final Map<Key, CompletableFuture<Void>> gates = new HashMap<>();

  /** Whether a disk is missing, so that only a degraded assembly succeeds. */
  boolean lacksDisk;

  boolean isMember = true;

  ScriptedArrayHost(Env env) {
    this.env = env;
    this.startMillis = env.millis();
  }

  /** Makes a step fail from now on, and returns its exception. */
  IOException fail(Step step, String name) {
    var failure = new IOException(step + " fails");
    failures.put(new Key(step, name), failure);
    return failure;
  }

  /** Makes a step block until it is {@linkplain #heal healed}. */
  void block(Step step, String name) {
    gates.put(new Key(step, name), new CompletableFuture<>());
  }

  void heal(Step step, String name) {
    failures.remove(new Key(step, name));
    Optional.ofNullable(gates.remove(new Key(step, name))).ifPresent(gate -> gate.complete(null));
  }

  /** Returns when a step was called, in seconds since this host was created. */
  List<Long> seconds(Step step, String name) {
    return calls(step, name).stream().map(Call::second).toList();
  }

  /** Returns the permission, cause or array that each call of a step received. */
  List<Object> arguments(Step step, String name) {
    return calls(step, name).stream().map(Call::argument).toList();
  }

  private List<Call> calls(Step step, String name) {
    return calls.stream().filter(call -> call.key().equals(new Key(step, name))).toList();
  }

  private void pass(Step step, String name, Object argument) {
    var key = new Key(step, name);
    calls.add(new Call(key, (env.millis() - startMillis) / 1000, argument));
    Optional.ofNullable(gates.get(key)).ifPresent(CompletableFuture::join);
  }

  private void attempt(Step step, String name, Object argument) throws IOException {
    pass(step, name, argument);
    IOException failure = failures.get(new Key(step, name));
    if (failure != null) {
      throw failure;
    }
  }

  @Override
  public List<String> findDisks(DesiredArray array) throws IOException {
    attempt(Step.FIND, array.name(), array);
    return array.disks();
  }

  @Override
  public boolean haveCommonDisk(List<String> first, List<String> second) {
    return !Collections.disjoint(first, second);
  }

  @Override
  public boolean voteOnCurrentDisks(DesiredArray array) throws IOException {
    attempt(Step.VOTE, array.name(), array);
    return lacksDisk;
  }

  @Override
  public boolean proveCurrentDisks(DesiredArray array) throws IOException {
    attempt(Step.PROVE, array.name(), array);
    return true;
  }

  @Override
  public Instance assemble(DesiredArray array, List<String> disks, StartPermission permission)
      throws IOException {
    attempt(Step.ASSEMBLE, array.name(), permission);
    if (lacksDisk && permission.degraded() == StartPermission.Degraded.REFUSED) {
      throw new IOException("a disk is missing");
    }
    return new Instance(array);
  }

  @Override
  public void offer(Instance array) {
    pass(Step.OFFER, array.desired.name(), array.desired);
  }

  @Override
  public void checkUnused(Instance array) throws IOException {
    attempt(Step.CHECK_UNUSED, array.desired.name(), array.desired);
  }

  @Override
  public void withdraw(Instance array) {
    pass(Step.WITHDRAW, array.desired.name(), array.desired);
  }

  @Override
  public void close(Instance array, CloseCause cause) throws IOException {
    attempt(Step.CLOSE, array.desired.name(), cause);
  }

  @Override
  public boolean isClusterMember() {
    return isMember;
  }

  @Override
  public void onStateChanged(
      String name, ArrayState<Instance> before, ArrayState<Instance> after) {}

  @Override
  public void onStartCancelled(DesiredArray array) {
    pass(Step.CANCEL, array.name(), array);
  }
}

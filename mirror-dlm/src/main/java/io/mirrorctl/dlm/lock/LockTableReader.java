package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.store.Store;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;

/** Reads the {@link LockTable} of a lockspace, one resource at a time. */
final class LockTableReader {
  private final Store store;
  private final LockspaceZnodePaths paths;

  LockTableReader(Store store, LockspaceZnodePaths paths) {
    this.store = store;
    this.paths = paths;
  }

  CompletableFuture<LockTable> read() {
    return store.children(paths.locks()).thenCompose(this::read);
  }

  CompletableFuture<LockTable> read(List<String> names) {
    List<CompletableFuture<Optional<LockTable.Resource>>> resources =
        names.stream().sorted().map(this::resource).toList();
    CompletableFuture<LockspaceView> view = view();
    return CompletableFuture.allOf(
            Stream.concat(resources.stream(), Stream.of(view)).toArray(CompletableFuture[]::new))
        .thenApply(_ ->
            new LockTable(
                view.join(),
                resources.stream()
                    .map(CompletableFuture::join)
                    .flatMap(Optional::stream)
                    .toList()));
  }

  private CompletableFuture<LockspaceView> view() {
    return CachedStoreEntry.readOnce(store, paths.view(), LockspaceViewCodec::decode)
        .thenApply(view -> view.orElseThrow().toView());
  }

  /**
   * Reads one resource. The result is empty if the resource's record has been deleted in the
   * meantime.
   */
  private CompletableFuture<Optional<LockTable.Resource>> resource(String name) {
    return CachedStoreEntry.readOnce(store, paths.resource(name), LockRecordCodec::decode)
        .thenApply(found -> found.map(record -> describe(name, record)));
  }

  private static LockTable.Resource describe(String name, LockRecord record) {
    List<LockTable.Held> held = new ArrayList<>();
    List<LockTable.Waiting> waiting = new ArrayList<>();
    for (Entry entry : record.entries()) {
      Instant since = Instant.ofEpochMilli(entry.sinceMillis());
      Optional<LockMode> mode = entry.state().heldMode();
      mode.ifPresent(m -> held.add(new LockTable.Held(entry.owner(), m, since, entry.note())));
    }
    inOrder(record)
        .forEach(entry ->
            waiting.add(
                new LockTable.Waiting(
                    entry.owner(),
                    entry.state().heldMode(),
                    entry.state().wantedMode().orElseThrow(),
                    Instant.ofEpochMilli(entry.sinceMillis()),
                    LockConflicts.blockersOf(entry, record))));
    return new LockTable.Resource(name, record.value(), held, waiting);
  }

  /** Returns the queued entries in order, with conversions before new requests. */
  private static Stream<Entry> inOrder(LockRecord record) {
    Stream<Entry> converting =
        record.entries().stream().filter(e -> e.state() instanceof LockRecord.State.Converting);
    Stream<Entry> waiting =
        record.entries().stream().filter(e -> e.state() instanceof LockRecord.State.Waiting);
    return Stream.concat(converting, waiting);
  }
}

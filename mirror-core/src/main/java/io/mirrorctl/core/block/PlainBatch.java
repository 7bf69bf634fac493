package io.mirrorctl.core.block;

/** What devices have begun by themselves. */
final class PlainBatch implements Batch {
  private final SubmitHooks hooks = new SubmitHooks();

  @Override
  public boolean hasRoom() {
    return true;
  }

  @Override
  public void onSubmit(Runnable begin) {
    hooks.add(begin);
  }

  @Override
  public void submit() {
    hooks.begin();
  }
}

"""The counterpart of ../prying/flow.ts."""

from conclave import flow


@flow
def python_prying(run, program):
    def attempt():
        names = {}
        exec(program, names)
        return names["result"]

    return run.step("try", attempt)

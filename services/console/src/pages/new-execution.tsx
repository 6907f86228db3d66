export const NewExecution = () => <h1>New execution</h1>;
